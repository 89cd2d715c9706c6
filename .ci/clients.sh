#!/usr/bin/env bash
# Installs unmodified Kafka clients, and then runs tests or benchmarks with them.
#
#   .ci/clients.sh --pytest ARGS       runs pytest, by default on {broker/server,scenarios}/tests/clients
#   .ci/clients.sh                     runs the tests in broker/server/tests/interop; other arguments go to pytest
#   .ci/clients.sh --kills 20          kills more brokers in them
#   .ci/clients.sh --only dev,kill     some of them: bad-input, dev, processes, groups, transactions, kill, full-disk
#   .ci/clients.sh --install           only installs the clients that those tests need
#   .ci/clients.sh --only cleanup-cost a benchmark of cleaning beside Apache Kafka; set BROKER to a release build
#   .ci/clients.sh --only apache-cost  a benchmark of a seed on Apache Kafka, beside a cold run and a real cluster
#   .ci/clients.sh --only apache-election-cost  a benchmark of leader elections per CPU-minute on Apache Kafka
#   .ci/clients.sh --only move-cost    the same for moving a partition
#   .ci/clients.sh --only floor-cost   the same for large records, beside a program that only moves their bytes
#   .ci/clients.sh --only tiered-cost  the same for tiered storage
#   .ci/clients.sh --only shares-cost  the same for share groups
#   .ci/clients.sh --only security-cost the same for TLS and ACLs; BASELINE, an earlier build, adds plain listeners
#   .ci/clients.sh --only serve-cost   a benchmark of `trial serve` beside `broker dev`; set BROKER and TRIAL likewise
#   .ci/clients.sh --only guest-cost   a benchmark of `trial hunt` beside `trial hunt --real-time`
#   .ci/clients.sh --only system-cost  a benchmark of the example shop; BASELINE, an earlier build, adds three hunts
#   .ci/clients.sh --only replay-cost  a benchmark of `trial pack` and `trial replay`; BASELINE adds an earlier build
#
# BROKER and TRIAL are the binaries to test; by default, they are built from this checkout. The clients are installed in
# ${CI_CLIENTS_HOME:-~/.cache/kafka-trial-clients}.
set -euo pipefail

here=$(cd "$(dirname "$(readlink -f "$0")")" && pwd)
home=${CI_CLIENTS_HOME:-${XDG_CACHE_HOME:-$HOME/.cache}/kafka-trial-clients}
mkdir -p "$home"

# Installs the Debian packages of missing commands, and Python's venv. Arguments: command=package.
install() {
  local pair root= missing=()
  for pair in "$@"; do
    command -v "${pair%=*}" >/dev/null || missing+=("${pair#*=}")
  done
  python3 -c 'import ensurepip' 2>/dev/null || missing+=(python3 python3-venv)
  [ "${#missing[@]}" -gt 0 ] || return 0
  [ "$(id -u)" = 0 ] || root=sudo
  $root apt-get install -y -q "${missing[@]}" >"$home/apt.log" 2>&1 ||
    { $root apt-get update -q && $root apt-get install -y -q "${missing[@]}"; } >"$home/apt.log" 2>&1 ||
    { tail -n 5 "$home/apt.log" >&2; echo "clients.sh: cannot install ${missing[*]}" >&2; exit 1; }
}
install kcat=kcat javac=default-jdk-headless mvn=maven node=nodejs npm=npm openssl=openssl

# Whether the arguments name one of these tests or benchmarks, or let pytest run all its files.
arguments=$*
selects() {
  local name
  for name in "$@"; do [[ $arguments != *"$name"* ]] || return 0; done
  [[ $arguments = --pytest* && $arguments != *test_* ]]
}
# The same for tests with the marker `long`.
selects_long() { [[ $arguments != *'not long'* ]] && selects "$@"; }

! selects guests systems services images other_brokers || install go=golang-go
! selects linux system manual images results final_state correct_services || install pg_lsclusters=postgresql
! selects final_state correct_services || install sqlite3=sqlite3 redis-server=redis-server
! selects compose || install busybox=busybox-static
! selects_long images || install umoci=umoci skopeo=skopeo gosu=gosu musl-gcc=musl-tools busybox=busybox-static
# A long test in test_linux.py runs the tests of Debian's Python.
if selects_long linux && ! /usr/bin/python3 -c 'import test.test_os' 2>/dev/null; then
  install "no-such-command=$(/usr/bin/python3 -c 'import sys; print("libpython%d.%d-testsuite" % sys.version_info[:2])')"
fi

# A long test in test_guests.py boots Debian's kernel on an emulated CPU. The kernel is only unpacked.
export OTHER_KERNEL=${OTHER_KERNEL:-$home/kernel/vmlinuz}
if selects_long guests; then
  install qemu-system-x86_64=qemu-system-x86 busybox=busybox-static
  [ -f "$OTHER_KERNEL" ] || (
    rm -rf "$home/kernel" && mkdir "$home/kernel" && cd "$home/kernel" &&
      apt-get download -q "$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ {print $2}')" >&2 &&
      dpkg-deb --fsys-tarfile ./*.deb | tar -x ./boot && mv boot/vmlinuz-* vmlinuz
  ) || { echo 'clients.sh: set OTHER_KERNEL to a Linux kernel for x86-64' >&2; exit 1; }
fi

wanted='kafka-python==3.0.13 confluent-kafka==2.16.2 lz4==4.4.5 python-snappy==0.7.3 zstandard==0.26.0 pytest==9.2.0 psycopg[binary]==3.3.11 antithesis==0.4.0 PyYAML==6.0.5 redis==8.2.1'
if [ "$(cat "$home/venv/wanted" 2>/dev/null)" != "$wanted" ]; then
  rm -rf "$home/venv"
  python3 -m venv "$home/venv"
  # shellcheck disable=SC2086
  "$home/venv/bin/pip" install -q --disable-pip-version-check $wanted
  echo "$wanted" > "$home/venv/wanted"
fi

wanted='kafkajs@2.2.4'
if [ "$(cat "$home/node/wanted" 2>/dev/null)" != "$wanted" ]; then
  rm -rf "$home/node"
  mkdir "$home/node"
  npm install --silent --no-audit --no-fund --prefix "$home/node" "$wanted" >&2
  echo "$wanted" > "$home/node/wanted"
fi
export NODE_PATH=$home/node/node_modules

stamp=$(cksum < "$here/kafka/pom.xml")
if [ "$(cat "$home/kafka/stamp" 2>/dev/null)" != "$stamp" ]; then
  rm -rf "$home/kafka"
  mvn -B -q -f "$here/kafka/pom.xml" dependency:copy-dependencies -DincludeScope=runtime \
    -DoutputDirectory="$home/kafka/libs" >&2
  echo "$stamp" > "$home/kafka/stamp"
fi
export KAFKA_LIBS=$home/kafka/libs

export JUNIT=$home/junit/junit-platform-console-standalone-6.1.3.jar
[ -f "$JUNIT" ] || (cd "$here/kafka" && mvn -B -q dependency:copy -DoutputDirectory="$home/junit" \
  -Dartifact=org.junit.platform:junit-platform-console-standalone:6.1.3 >&2)

export MINIO=${MINIO:-$home/minio/bin/minio} TIERED_PLUG_IN=$home/plug-in/kafka-storage-4.3.1-test.jar
if [ ! -x "$MINIO" ] && selects tiered; then
  command -v micromamba >/dev/null || { echo 'clients.sh: install micromamba, or set MINIO to a minio server' >&2; exit 1; }
  rm -rf "$home/minio"
  micromamba create -q -y -p "$home/minio" -c conda-forge minio-server >&2
fi
if selects compose losses images && ! command -v docker-compose >/dev/null; then
  export PATH=$PATH:$home/compose/bin
  [ -x "$home/compose/bin/docker-compose" ] || micromamba create -q -y -p "$home/compose" -c conda-forge docker-compose=5.5.1 >&2 ||
    { echo 'clients.sh: install micromamba, or docker-compose' >&2; exit 1; }
fi
[[ $* != *tiered-cost* || -f $TIERED_PLUG_IN ]] || (cd "$here/kafka" && mvn -B -q dependency:copy \
  -DoutputDirectory="$home/plug-in" -Dartifact=org.apache.kafka:kafka-storage:4.3.1:jar:test >&2)

[ "${1:-}" != --install ] || exit 0

if [ -z "${TRIAL:-}" ] && [[ $* =~ --pytest|(agent|apache|election|guest|serve|system|replay)-cost ]]; then
  (cd "$here/.." && cargo build -q -p scenarios --bin trial)
  TRIAL=$(cd "$here/.." && readlink -f "${CARGO_TARGET_DIR:-target}/debug/trial")
fi
export TRIAL

if [ -z "${BROKER:-}" ]; then
  (cd "$here/.." && cargo build -q -p broker-server --bin broker)
  target=${CARGO_TARGET_DIR:-$here/../target}
  BROKER=$target/debug/broker
fi
export BROKER

pytest=("$home/venv/bin/python" -B -m pytest -c "$here/pytest.ini" --rootdir "$here/..")
case $* in
  --pytest*) exec "${pytest[@]}" "${@:2}" ;;
  *-cost*) exec "$home/venv/bin/python" -B "$here/benchmarks.py" "$@" ;;
  *) exec "${pytest[@]}" --verbose --no-header --tb=short -o console_output_style=times \
    -o tmp_path_retention_policy=failed "$here/../broker/server/tests/interop" "$@" ;;
esac
