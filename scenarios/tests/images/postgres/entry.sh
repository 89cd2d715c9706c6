#!/usr/bin/env bash
# Starts PostgreSQL as the user postgres, and first creates the database if the volume is empty.
set -euo pipefail

[[ ${1:-} != -* ]] || set -- postgres "$@"
[ "${1:-}" = postgres ] || exec "$@"

mkdir -p "$PGDATA"
if [ "$(id -u)" = 0 ]; then
  find "$PGDATA" /var/run/postgresql ! -user postgres -exec chown postgres:postgres {} +
  chmod 700 "$PGDATA"
  exec gosu postgres "$0" "$@"
fi

export POSTGRES_USER=${POSTGRES_USER:-postgres}
export POSTGRES_DB=${POSTGRES_DB:-$POSTGRES_USER}
password=${POSTGRES_PASSWORD:-}
method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}

sql() {
  PGHOST='' psql --no-psqlrc --no-password --set ON_ERROR_STOP=1 --username "$POSTGRES_USER" "$@"
}

if [ ! -s "$PGDATA/PG_VERSION" ]; then
  if [ -n "$password" ]; then
    initdb --username "$POSTGRES_USER" --pwfile <(printf '%s\n' "$password")
  elif [ "$method" = trust ]; then
    initdb --username "$POSTGRES_USER"
  else
    echo 'The database needs a password. Set POSTGRES_PASSWORD, or POSTGRES_HOST_AUTH_METHOD=trust.' >&2
    exit 1
  fi

  # Other containers cannot reach this temporary server, because it listens only on the Unix socket.
  pg_ctl start --wait --options "-c listen_addresses=''"
  if [ "$POSTGRES_DB" != postgres ]; then
    sql --dbname postgres --set name="$POSTGRES_DB" <<<'create database :"name"'
  fi
  for script in /docker-entrypoint-initdb.d/*; do
    case $script in
      *.sql) sql --dbname "$POSTGRES_DB" --file "$script" ;;
      *.sh) if [ -x "$script" ]; then "$script"; else bash -e "$script"; fi ;;
    esac
  done
  pg_ctl stop --wait --mode fast

  echo "host all all all $method" >>"$PGDATA/pg_hba.conf"
  # Without this sync, a power loss could leave a database that rejects every client.
  sync "$PGDATA/pg_hba.conf"
  echo 'The database is initialized.'
fi
exec "$@"
