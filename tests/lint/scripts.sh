#!/bin/bash
# What shellcheck finds. Scripts: all, or those given.
set -eu
cd "$(dirname "$0")/../.."

# What is in pieces is checked whole, from the piece that sources the others.
shopt -s nullglob
scripts=(.ci/run tests/{run,run-one,with-uring} {tools,tests}/*.sh packaging/*/*.bash)
scripts+=(tests/sh/*/*.t tests/sh/docs/packages.sh packaging/container/*.sh)
scripts+=(tests/bench/{run,measure,failovers}.sh examples/*/*.sh tests/lint/*.sh)
scripts+=(tests/sim/*.sh tests/soak/*.t tools/cluster_init/installer.sh)
scripts+=(tests/kubernetes/{check.t,cluster.sh,images.sh,postgres/entrypoint.sh})
scripts+=(tests/platforms/* packaging/{portable,rpm}/*.sh)
# If a piece is given, any script may source it.
for file; do
    [[ " ${scripts[*]} " = *" $file "* ]] || set --
done
test $# = 0 || scripts=("$@")

# Functions are called by name (ok, wait_for), which it takes for dead code.
check=(shellcheck -a -s bash -e SC2317)
"${check[@]}" tests/sh/lib.sh
shellcheck tools/web/pagefs-db.sh # as POSIX sh

# Reading lib.sh again for each test would take four fifths of the time. So the others are checked
# in a copy of the tree, where lib.sh only sets and reads the same variables.
copy=$(mktemp -d)
trap 'rm -r "$copy"' EXIT
cp -r .ci .shellcheckrc examples packaging tests tools "$copy"
library=$(grep -hv '^ *#' tests/sh/{lib,checks,postgres}.sh)
{
    grep -oE '^declare -A \w+' <<<"$library"
    grep -oP '(?<![-\w])[a-zA-Z_]\w*(?==)' <<<"$library" | sort -u | sed 's/.*/read -r &/'
    grep -oP '\$\{?\K[a-zA-Z_]\w*' <<<"$library" | sort -u | sed 's/.*/: "${&[*]-}"/'
} | sed '1i # shellcheck disable=all' >"$copy/tests/sh/lib.sh"
(cd "$copy" && printf '%s\0' "${scripts[@]}" | xargs -0 -P "$(nproc)" -n 16 "${check[@]}")
echo "scripts: ${#scripts[@]} right"
