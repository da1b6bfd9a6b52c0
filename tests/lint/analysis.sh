#!/bin/bash
# What clang-tidy (.clang-tidy says which checks) and cppcheck find. Files: all, or those given.
set -eu
cd "$(dirname "$0")/../.."

shopt -s nullglob globstar
files=("$@")
test $# -gt 0 || files=({base,wal,net,consensus,objstore,fs,pg,apps,migrate,tools,tests}/**/*.c)
mapfile -t product < <(printf '%s\n' "${files[@]}" | grep -v ^tests/)
flags=$(pkg-config --cflags fuse3 libcurl openssl libzstd jansson libpq)
jobs=$(nproc)

if ! command -v clang-tidy >/dev/null || ! command -v cppcheck >/dev/null; then
    echo 'analysis: clang-tidy or cppcheck is missing: sudo make install-test-deps' >&2
    exit 1
fi

generated=$(mktemp -d)
trap 'rm -r "$generated"' EXIT
protoc-c -Iapps/csi --c_out="$generated" apps/csi/*.proto
flags+=" -isystem $generated"

# It also says how much it found in the headers of others.
tidy() {
    local found words
    read -ra words <<<"$flags"
    found=$(clang-tidy --quiet "$@" -- -std=c11 -D_GNU_SOURCE -I. "${words[@]}" 2>/dev/null) ||
        { echo "$found" && return 1; }
}
export flags
export -f tidy
printf '%s\0' "${files[@]}" | xargs -0 -P "$jobs" -n 16 bash -c 'tidy "$@"' bash

# It follows no condition past `if (!err)`, so it takes much for uninitialized that isn't; nor does
# it know that a failed assertion of a test ends it.
how=(--std=c11 "--enable=warning,performance,portability" -I. --error-exitcode=1
    --suppress={missingIncludeSystem,unknownMacro,varFuncNullUB}
    --suppress={uninitvar,uninitdata,uninitStructMember})
test ${#product[@]} = 0 || cppcheck --quiet -j "$jobs" "${how[@]}" "${product[@]}"
echo "analysis: ${#files[@]} files: right"
