#!/bin/sh
# Starts Valkey as the user valkey. The arguments are options of the server, or another command.
set -eu

case ${1:-} in
  -* | *.conf) set -- valkey-server "$@" ;;
esac
[ "${1:-}" = valkey-server ] || exec "$@"

if [ "$(id -u)" = 0 ]; then
  chown -R valkey:valkey .
  exec setpriv --reuid valkey --regid valkey --clear-groups "$0" "$@"
fi
umask 077
# In protected mode, Valkey would reject clients in other containers.
exec "$@" --protected-mode no
