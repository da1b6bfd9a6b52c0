#!/bin/bash
# tier: full
# The examples of the manual pages, and of the guides that need no systemd, do what
# they say. guides.t runs the others. They use fixed ports and leave servers running, so this test
# has a network and processes of its own.
if test $$ != 1 && unshare -npf --mount-proc true 2>/dev/null; then
    exec unshare -np --kill-child --mount-proc "$0"
fi
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../examples.sh"
need jq ip sudo psql /usr/lib/postgresql/15/bin/initdb
test $$ = 1 || skip_all 'needs namespaces'
ip link set lo up
mount -t tmpfs tmpfs /run && install -d -o postgres /run/postgresql || bail 'no /run'
need_helpers
unset PAGEFS_VOLUME PGHOST PGPORT
mkdir "$T/srv" && cd "$T/srv" || exit

# try PAGE: run its examples below $T, with directories for buckets. Five minutes ago is $moment.
moment=
try() {
    local script place
    script=$(examples "$1" | sed "s,/srv\b,$T/srv,g; s,s3://bucket,file://$T/bucket,g
        /^[^#]*@-5min/s/-5min/$moment/g")
    grep -oE "$T/bucket/[a-z]+" <<<"$script" | while read -r place; do mkdir -p "$place"; done
    run bash -xeo pipefail -c "${script:-false}" </dev/null
    is "$code" 0 "$1" || { diag "$out"$'\n'"$err" && return 1; }
}

try docs/guides/tour.md || bail 'see above'
is "$(grep -cx ' *1000' <<<"$out")" 4 '... every query counts 1000 rows'
like "$out" "beside the original: pagefs pg start -V $T/srv/served main" \
    '... import names its volume'
outputs '... and nothing is left' '' ls -A "$T/srv"

try man/pagefs.8 || bail 'see above'
export PAGEFS_VOLUME=$T/srv/pg
moment=$(now)
for page in "$top"/man/*; do
    case ${page##*/} in
    pagefs.8 | pagefs-safekeeper.8 | pagefs-pageserver.8) ;;
    *) ! grep -qx '.Sh EXAMPLES' "$page" || try "man/${page##*/}" ;;
    esac
done
try docs/guides/history.md
try docs/guides/s3.md
try docs/guides/volumes.md
quietly pagefs pg stop main
umount "$PAGEFS_VOLUME"

# Each command is described in the page that the help names for it.
listed() { pagefs help --all | sed '/^Called by/,$d'; }
missing=$(listed | sed -nE 's/.*, in (pagefs-[a-z]+)\(8\):$/\1.8/p
    s/.*, in pagefs\(5\):$/pagefs.5/p
    s/^  ([a-z][a-z -]*[a-z])  .*/\1/p' | while read -r line; do
    if [[ $line == *.[58] ]]; then
        entries=$(grep -E '^\.(It )?Cm ' "$top/man/$line")
    elif test -n "${entries+set}"; then
        grep -qE "Cm ${line// /[ .]}( |\$)" <<<"$entries" || echo "$line"
    fi
done)
outputs 'every command is in its manual page' '' echo "$missing"
done_testing
