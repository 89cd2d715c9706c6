#!/usr/bin/env bash
# Checks the workflow for GitHub with actionlint, and runs recipes.py with these arguments.
set -euo pipefail

here=$(dirname "$(readlink -f "$0")")
home=${CI_TOOLS_HOME:-${XDG_CACHE_HOME:-$HOME/.cache}/kafka-trial-tools}/recipes
PATH=$PATH:$home/tools/bin
python3 -m venv "$home/venv"
"$home/venv/bin/pip" install -q --disable-pip-version-check 'PyYAML>=6,<7'
if ! command -v actionlint >/dev/null; then
  if command -v micromamba >/dev/null; then
    micromamba create -q -y -p "$home/tools" -c conda-forge actionlint=1.7.12
  else
    GOBIN=$home/tools/bin go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
  fi
fi
actionlint "$here/../scenarios/recipes/github-actions.yml"
"$home/venv/bin/python" "$here/recipes.py" "$@"
