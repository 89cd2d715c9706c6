#!/usr/bin/env bash
# Compares our broker with Apache Kafka on this machine, with the same server.properties and the same clients: three
# combined nodes, replication factor 3, acks=all. Arguments are passed to compare.py.
#
#   .ci/compare.sh                                 all loads, each until its CPU time stops falling
#   .ci/compare.sh --parts produce --warm-up 60    one kind of load, for a limited time
#   .ci/compare.sh --only ours --parts idle        the rate with and without 5,000 idle partitions
#
# BROKER names a binary, and KAFKA_LIBS a folder with Kafka's jars. Otherwise they are built and downloaded. Each round
# deletes its records, so TMPDIR needs about 1 GB.
#
# Needs Java and Maven (for Kafka's jars), kcat and Python. This is not part of CI, because other load would change the
# results.
set -euo pipefail
here=$(cd "$(dirname "$(readlink -f "$0")")" && pwd)
home=${CI_CLIENTS_HOME:-${XDG_CACHE_HOME:-$HOME/.cache}/kafka-trial-clients}
# clients.sh installs the clients.
[ -x "$home/venv/bin/python" ] && command -v kcat >/dev/null || "$here/clients.sh" --install
stamp=$(cksum < "$here/kafka/broker.xml")
if [ -z "${KAFKA_LIBS:-}" ] && [ "$(cat "$home/kafka-broker/stamp" 2>/dev/null)" != "$stamp" ]; then
  rm -rf "$home/kafka-broker"
  mvn -B -q -f "$here/kafka/broker.xml" dependency:copy-dependencies -DincludeScope=runtime \
    -DoutputDirectory="$home/kafka-broker/libs" >&2
  echo "$stamp" > "$home/kafka-broker/stamp"
fi
export KAFKA_LIBS=${KAFKA_LIBS:-$home/kafka-broker/libs}
if [ -z "${BROKER:-}" ]; then
  (cd "$here/.." && cargo build -q --profile dist -p broker-server --bin broker)
  BROKER=${CARGO_TARGET_DIR:-$here/../target}/dist/broker
fi
export BROKER
PYTHONPATH=$here/../broker/server/benches exec "$home/venv/bin/python" -B "$here/compare.py" "$@"
