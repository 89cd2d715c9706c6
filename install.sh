#!/bin/sh
# Installs Kafka Trial into DIR/bin. It downloads the release of a tag, and compiles only if no release exists.
#
#   install.sh REPOSITORY VERSION DIR
#
# REPOSITORY is the git URL of Kafka Trial, and VERSION is a tag, a branch or a commit. A download needs git, curl and tar.
# Compiling needs Rust and a C compiler, and installs only `trial`.
set -eu

fail() {
  echo "install.sh: $*" >&2
  exit 1
}

[ "$#" = 3 ] && [ -n "$1" ] && [ -n "$2" ] && [ -n "$3" ] || {
  echo 'usage: install.sh REPOSITORY VERSION DIR' >&2
  exit 2
}
repository=${1%/} version=$2 dir=$3
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

git ls-remote --tags --heads -- "$repository" >"$work/tags" || fail 'cannot list the tags of the repository'
# The tag with that name, or else the tag of a release at that commit.
tag=$(awk -v version="$version" '
  $2 !~ /^refs\/tags\// { next }
  { name = substr($2, length("refs/tags/") + 1); sub(/\^\{\}$/, "", name) }
  name == version { exact = name }
  length(version) >= 7 && index($1, version) == 1 && name ~ /^v[0-9]/ { of_commit = name }
  END { print exact != "" ? exact : of_commit }' "$work/tags")

# Downloads a file of the release, and fails if the file does not exist. Any other error ends the installation.
download() {
  status=$(curl --silent --show-error --location --retry 3 --output "$work/$1" --write-out '%{http_code}' \
    "${repository%.git}/releases/download/$tag/$1") || fail "cannot download $1 of the release $tag"
  case $status in
    200) ;;
    404) return 1 ;;
    *) fail "cannot download $1 of the release $tag: HTTP status $status" ;;
  esac
}

platform=$(uname -s | tr '[:upper:]' '[:lower:]')-$(uname -m)
archive=
case $repository in
  http://* | https://*)
    if [ -n "$tag" ] && download SHA256SUMS; then
      grep -E "^[0-9a-f]{64}  kafka-trial-[^/ ]*-$platform\.tar\.gz$" "$work/SHA256SUMS" >"$work/sum" || true
      archive=$(sed -n '1s/.*  //p' "$work/sum")
    fi
    ;;
esac

if [ -n "$archive" ]; then
  download "$archive" || fail "the release $tag lists $archive, but does not have it"
  (cd "$work" && sha256sum --check --status sum) || fail "$archive does not match its checksum; nothing was installed"
  mkdir -p "$dir"
  tar -xzf "$work/$archive" --strip-components 1 --no-same-owner -C "$dir"
else
  echo "install.sh: $version has no release for $platform, so it is compiled; that takes several minutes" >&2
  command -v cargo >/dev/null || fail 'cargo is not installed; install Rust with rustup, or choose a released tag'
  if [ -n "$tag" ]; then
    set -- --tag "$tag"
  elif cut -f 2 "$work/tags" | grep -qxF "refs/heads/$version"; then
    set -- --branch "$version"
  else
    set -- --rev "$version"
  fi
  RUSTFLAGS='--cfg madsim' cargo install --locked --git "$repository" "$@" --root "$dir" scenarios
fi
"$dir/bin/trial" --version
