#!/bin/bash
# Unpack a release of Postgres, and print the directory of its programs. The Postgres that is
# installed on the machine isn't touched.
#
#     tests/fetch-postgres.sh 17       the newest minor release, with Debian's security updates
#     tests/fetch-postgres.sh 17.2     exactly this one
#
# Releases are kept in POSTGRES_DIR, which the user postgres must be able to read.
set -euo pipefail
release=${1:?which release of Postgres}
major=${release%%.*}
dir=${POSTGRES_DIR:-/var/cache/pagefs-tests}/postgres-$release
tools=$(dirname "$0")/../tools

# The suites of Debian that have it, then any further packages. The others come from conda-forge.
case $release in
13) from=('bullseye bullseye-security') ;;
15) from=('bookworm bookworm-security' postgresql-15-{cron,pglogical}) ;;
17) from=('trixie trixie-security' postgresql-17-{cron,pglogical}) ;;
18) from=(sid) ;;
19) from=('sid experimental' lib{pq5,c6,c-{bin,l10n,gconv-modules-extra}}/experimental
    locales/experimental) ;;
*) from=() ;;
esac

# Programs of another suite than this machine's get the loader and the libraries of their own.
from_debian() {
    local program lib
    lib=$dir/usr/lib/$(gcc -print-multiarch)
    "$tools/debian-tree.sh" "$dir" "$(dpkg --print-architecture)" "$1" "postgresql-$major" "${@:2}"
    ! grep -qx "VERSION_CODENAME=${1%% *}" /etc/os-release || return 0
    rm -f "$bin/../lib/llvmjit.so" # it would load this machine's libraries beside them
    test ! -e "$dir/.patched" || return 0
    "$tools/install-packages.sh" patchelf
    for program in "$bin"/*; do
        patchelf --set-interpreter "$lib"/ld-linux-*.so.? "$program"
        patchelf --force-rpath --set-rpath "$lib" "$program"
    done
    touch "$dir/.patched"
}

# Its programs will be shown in Debian's place (tests/sh/postgres.sh).
from_conda() {
    if ! command -v micromamba >/dev/null; then
        echo "Postgres $release comes from conda-forge: install micromamba first." >&2
        exit 1
    fi
    local action=create
    test ! -x "$bin/postgres" || action=update
    micromamba "$action" -qy -p "$dir" --relocate-prefix "/usr/lib/postgresql/$major" \
        -c conda-forge "postgresql=$release"
}

umask 022
mkdir -p "${dir%/*}"
exec {lock}>"$dir.lock"
flock "$lock"
if test ${#from[@]} -gt 0; then
    bin=$dir/usr/lib/postgresql/$major/bin
    from_debian "${from[@]}" >&2
else
    bin=$dir/bin
    from_conda >&2
fi
echo "$bin"
