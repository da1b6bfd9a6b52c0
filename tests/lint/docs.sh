#!/bin/bash
# Manual pages by mandoc and json.sh, and Markdown pages by links.sh and features.sh.
set -eu
cd "$(dirname "$0")/../.."

shopt -s nullglob
pages=(man/*.[1-9])
if test ${#pages[@]} -gt 0; then
    mandoc -T lint -W warning "${pages[@]}"
fi
echo "manual pages: ${#pages[@]} right"
tests/lint/links.sh
tests/lint/json.sh
tests/lint/features.sh
