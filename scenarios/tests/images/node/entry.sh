#!/bin/sh
# Runs the arguments with Node, unless they start with a command.
set -eu

case ${1:--} in
  -* | *.js) exec node "$@" ;;
  *) exec "$@" ;;
esac
