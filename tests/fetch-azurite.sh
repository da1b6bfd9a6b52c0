#!/bin/bash
# Install Azurite, Microsoft's emulator of Azure Storage, beside the releases of fetch-postgres.sh,
# and print its directory. Later versions, also of its dependencies, need a newer Node.js than
# Debian 12's, which is 18.
set -euo pipefail
version=3.35.0 as_of=2025-08-15
dir=${POSTGRES_DIR:-/var/cache/pagefs-tests}/azurite

umask 022
mkdir -p "$dir"
exec {lock}>"$dir.lock"
flock "$lock"
command -v npm >/dev/null || "$(dirname "$0")/../tools/install-packages.sh" nodejs npm >&2
if test ! -e "$dir/.has-$version"; then
    npm install --silent --no-audit --no-fund --ignore-scripts --before "$as_of" --prefix "$dir" \
        "azurite@$version" >&2
    touch "$dir/.has-$version"
fi
echo "$dir"
