#!/usr/bin/env bash
# Installs the servers for the ignored tests below a folder, and prints the PATH with which the tests find them:
#
#     PATH=$(scenarios/stores/tests/install.sh /tmp/programs) cargo test -p scenarios-stores -- --include-ignored
#
# It needs micromamba, and Java 21 or later for OpenSearch. PostgreSQL, Redis and MariaDB are Debian's packages, which
# only root can install. conda-forge and Debian have no Elasticsearch server.
set -euo pipefail

mkdir -p "${1:?usage: install.sh FOLDER}"
folder=$(realpath "$1")

# from_conda ENVIRONMENT PROGRAM ARGUMENTS...
from_conda() {
  [[ -x $folder/$1/bin/$2 ]] || micromamba create -y -q -p "$folder/$1" -c conda-forge "${@:3}" >&2
}

from_conda stores mongod valkey-server mongodb
from_conda mysql-server mysql mysql-server mysql-client
from_conda opensearch opensearch --no-deps opensearch
mkdir -p "$folder/opensearch/libexec/opensearch/plugins"

packages=(postgresql mariadb-server-core mariadb-client-core redis-tools)
if ! dpkg -s "${packages[@]}" >/dev/null 2>&1; then
  apt-get update -q >&2
  DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${packages[@]}" >&2
fi

# The environments also contain programs such as openssl, so only the servers and their clients are linked.
mkdir -p "$folder/bin"
ln -sf "$folder"/stores/bin/{mongod,valkey-server,valkey-cli} "$folder"/mysql-server/bin/{mysqld,mysql} \
  "$folder/opensearch/bin/opensearch" "$folder/bin"
# As in Debian's package redis-server, which would also start a service.
ln -sf /usr/bin/redis-check-rdb "$folder/bin/redis-server"

postgres=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)
echo "$folder/bin:$postgres:$PATH:/usr/sbin"
