#!/bin/bash
# What shellcheck finds. Scripts: all, or those given.
set -eu
cd "$(dirname "$0")/../.."

# What is in pieces is checked whole, from the piece that sources the others.
shopt -s nullglob
scripts=(.ci/run tests/{run,run-one,with-uring} {tools,tests}/*.sh packaging/*/*.bash)
scripts+=(tests/sh/*/*/*.t tests/sh/product/docs/packages.sh packaging/{container,dev}/*.sh)
scripts+=(tests/bench/{run,measure,failovers}.sh examples/*/*.sh tests/lint/*.sh)
scripts+=(tests/sim/*.sh tests/soak/*.t tools/cluster_init/installer.sh)
scripts+=(tests/kubernetes/{check.t,cluster.sh,images.sh,postgres/entrypoint.sh})
scripts+=(tests/platforms/* packaging/{portable,rpm}/*.sh packaging/pagefs-generator)

# The given files, and those that source one of them, however indirectly.
with_their_users() {
    local found names
    names=$(printf '%s\n' "${@##*/}" | sed 's/\./\\./g' | paste -sd'|')
    mapfile -t found < <({ printf '%s\n' "$@" &&
        grep -rlE "^ *\. .*/($names)\"?( |$)" examples packaging tests tools; } | sort -u)
    if test ${#found[@]} -gt $#; then with_their_users "${found[@]}"; else printf '%s\n' "$@"; fi
}
if test $# -gt 0 && [[ $* != *.shellcheckrc* ]]; then
    mapfile -t scripts < <(with_their_users "$@" | grep -xFf <(printf '%s\n' "${scripts[@]}"))
fi

# Functions are called by name (ok, wait_for), which it takes for dead code.
check=(shellcheck -a -s bash -e SC2317)
"${check[@]}" tests/sh/lib.sh
shellcheck tools/web/static/pagefs-db.sh # as POSIX sh

# Reading lib.sh again for each test would take four fifths of the time. So tests are checked in a
# copy of the tree, where lib.sh only sets and reads the same variables.
copy=$(mktemp -d)
trap 'rm -r "$copy"' EXIT
cp -r .ci .shellcheckrc examples packaging tests tools "$copy"
library=$(grep -hv '^ *#' tests/sh/{lib,checks,postgres}.sh)
{
    grep -oE '^declare -A \w+' <<<"$library"
    grep -oP '(?<![-\w])[a-zA-Z_]\w*(?==)' <<<"$library" | sort -u | sed 's/.*/read -r &/'
    grep -oP '\$\{?\K[a-zA-Z_]\w*' <<<"$library" | sort -u | sed 's/.*/: "${&[*]-}"/'
} | sed '1i # shellcheck disable=all' >"$copy/tests/sh/lib.sh"
each() { xargs -r -P "$(nproc)" -n 16 "${check[@]}"; }
code=0
printf '%s\n' "${scripts[@]}" | grep -v '\.t$' | each || code=$?
printf '%s\n' "${scripts[@]}" | grep '\.t$' | (cd "$copy" && each) || code=$?
test "$code" = 0
echo "scripts: ${#scripts[@]} right"
