#!/usr/bin/env bash
# Publishes the files that arm64.sh and image.sh have built as a release on GitHub. The workflow's variables name the repository.
#
#   .ci/release.sh notes TAG          checks the tag, and prints the release notes
#   .ci/release.sh publish TAG DIR    writes DIR/SHA256SUMS, and creates the release with `gh`
set -euo pipefail
shopt -s inherit_errexit
root=$(dirname "$(readlink -f "$0")")/..

fail() {
  echo "release.sh: $*" >&2
  exit 1
}

tag=${2:?usage: release.sh notes TAG, or release.sh publish TAG DIR}
repository=${GITHUB_SERVER_URL:?}/${GITHUB_REPOSITORY:?}
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$root/Cargo.toml")

notes() {
  local section
  [ "$tag" = "v$version" ] || fail "Cargo.toml has version $version, so the tag must be v$version"
  section=$(awk -v version="$version" '/^## / { inside = $2 == version } inside' "$root/CHANGELOG.md")
  [ -n "$section" ] || fail "CHANGELOG.md has no section for $version"
  [[ ${section%%$'\n'*} != *unreleased* ]] || fail "CHANGELOG.md still calls $version unreleased; put the date into its heading"

  # Links in a release do not count from the repository's root.
  tail -n +2 <<<"$section" | sed -E "s|\]\(([A-Za-z][^):]*)\)|]($repository/blob/$tag/\1)|g"
  cat <<NOTES

### Install

\`\`\`sh
curl -fLO $repository/releases/download/$tag/kafka-trial-$version-linux-x86_64.tar.gz
tar -xzf kafka-trial-$version-linux-x86_64.tar.gz
\`\`\`

In a GitHub workflow, add the step \`uses: $GITHUB_REPOSITORY@$tag\`.
NOTES
}

publish() {
  local text file files
  text=$(notes)
  cd "$1"
  files=(kafka-trial-"$version"-linux-{x86_64,aarch64}.tar.gz kafka_trial-"$version"-*_{x86_64,aarch64}.whl)
  files+=(kafka-trial-java-image.tar)
  for file in "${files[@]}"; do
    [ -f "$file" ] || fail "$1 lacks $file"
  done
  sha256sum -- "${files[@]}" >SHA256SUMS
  # gh publishes the release only after it has uploaded all files.
  gh release create "$tag" --repo "$repository" --verify-tag --title "Kafka Trial $version" --notes-file - \
    "${files[@]}" SHA256SUMS <<<"$text"
}

case $1 in
  notes) notes ;;
  publish) publish "${3:?name the folder with the files}" ;;
  *) fail "unknown command $1" ;;
esac
