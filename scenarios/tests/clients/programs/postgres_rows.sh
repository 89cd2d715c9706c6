#!/bin/bash
# postgres_rows.sh PROGRAMS [SETTINGS]: inserts 600 rows one by one. Each start prints what it finds, and goes on from there.
set -e
export PATH=$1:$PATH PGDATA=$KAFKA_TRIAL_DIR/db PGHOST=$KAFKA_TRIAL_DIR PGDATABASE=postgres LC_ALL=C
shift
[ -d "$PGDATA" ] || initdb -A trust >/dev/null
postgres -k "$PGHOST" "$@" &
until pg_isready -q; do sleep 0.1; done

psql -qc 'create table if not exists rows (id int primary key, padding text)'
read -r count highest < <(psql -AtF ' ' -c 'select count(*), coalesce(max(id), 0) from rows')
echo "found $count $highest"

# Faults follow these requests, at the moments that the seed gives.
(sleep "0.$((RANDOM % 20 + 10))"; kcat -b "$KAFKA_BOOTSTRAP_SERVERS" -P -t ticks <<<tick) &
for ((id = highest + 1; id <= 600; id++)); do
  echo "insert into rows values ($id, repeat('x', 900)) returning 'committed ' || id; select pg_sleep(0.002);"
  ((id % 70)) || echo 'checkpoint;'
done | psql -qAt -v ON_ERROR_STOP=1
