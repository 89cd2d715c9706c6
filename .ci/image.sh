#!/usr/bin/env bash
# Builds the container image with Java from the archive of `cargo xtask dist`, tries it, and saves it for `docker load` as
# target/dist/kafka-trial-java-image.tar. It needs buildah, but no daemon.
#
#   BASE=IMAGE .ci/image.sh    starts from your own image of Debian 12
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."

dist=$(readlink -m "${CARGO_TARGET_DIR:-target}/dist")
command -v buildah >/dev/null || { echo 'image.sh: install buildah' >&2; exit 2; }
work=$(mktemp -d)
container=
trap 'rm -rf "$work"; [ -z "$container" ] || buildah rm "$container" >/dev/null' EXIT

tar -xzf "$dist"/*-linux-x86_64.tar.gz --strip-components 1 -C "$work"
buildah build ${BASE:+--build-arg "BASE=$BASE"} -f "$work/Dockerfile.java" -t kafka-trial-java "$work"

container=$(buildah from --pull-never kafka-trial-java)
buildah run "$container" -- sh -ec 'javac -version; mvn -version; trial doctor leader-crash'

rm -f "$dist/kafka-trial-java-image.tar"
buildah push kafka-trial-java "docker-archive:$dist/kafka-trial-java-image.tar:kafka-trial-java"
