#!/bin/bash
# Builds the programs of a released commit from the git history, and prints their directory:
#
#     tests/released/build.sh COMMIT
#
# They are built once, without optimization, in build/released. Exit code 77: there is no such
# commit here, as in a tarball or a shallow clone.
set -euo pipefail
cd "$(dirname "$0")/../.."

commit=${1:?which commit}
test "$commit" != 1 || commit=3621971 # the first release, whose directory here has that name
dir=$PWD/build/released/$commit
mkdir -p "$dir"
exec {lock}>"$dir.lock"
flock "$lock"
if ! test -e "$dir/done"; then
    # A tarball may have been unpacked in another project's repository.
    test -e .git && git cat-file -e "$commit^{commit}" || exit 77
    git archive "$commit" -- . ':!tests' ':!docs' | tar -xC "$dir"
    mkdir -p "$dir/tests" && touch "$dir/tests/tests.mk" # which the Makefile of 0.4 includes
    # Nothing of the make that runs the tests may reach this one.
    env -i PATH="$PATH" make -sC "$dir" CC=gcc CFLAGS=-O0 all >&2
    touch "$dir/done"
fi
echo "$dir/build/gcc-release/bin"
