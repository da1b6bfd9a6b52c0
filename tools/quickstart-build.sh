#!/bin/bash
# The first steps of `sudo make quickstart`: install the packages, and build pagefs. Each step shows
# one line, and what apt and the compiler print goes to BUILD/quickstart.log.
#
#     tools/quickstart-build.sh BUILD PACKAGE...
set -euo pipefail

build=$1
log=$build/quickstart.log

# step TITLE COMMAND…
step() {
    local start=$SECONDS
    printf '%s ... ' "$1"
    if "${@:2}" >>"$log" 2>&1 </dev/null; then
        echo "done in $((SECONDS - start)) s"
        return
    fi
    echo failed
    { tail -n 25 "$log" | sed 's/^/    /' && echo "The whole output is in $log."; } >&2
    exit 1
}

if test "$(id -u)" != 0; then
    echo 'Installing packages and mounting take root: sudo make quickstart' >&2
    exit 1
fi
mkdir -p "$build"
# The checkout's owner must be able to build again and to remove the checkout, without sudo.
trap 'chown -hR --reference=. "$build"' EXIT
: >"$log"

echo "The output of these steps goes to $log."
step 'Installing the missing packages' tools/install-packages.sh "${@:2}"
step 'Building pagefs, which takes a few minutes' "${MAKE:-make}" all
echo
