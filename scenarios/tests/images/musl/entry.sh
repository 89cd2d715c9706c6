#!/bin/sh
# Gives the volume to the user counter, and runs the arguments as that user.
set -eu

[ "$(id -u)" = 0 ] || exec "$@"
chown -R counter:counter /data
# shellcheck disable=SC2016 # The shell that su starts expands the arguments.
exec su counter -c 'exec "$0" "$@"' -- "$@"
