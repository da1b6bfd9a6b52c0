#!/bin/bash
# tier: quick
# sanitizers: address
# All examples of the README, pasted in order: into a root shell, and into a developer's.
. "$(dirname "$0")/../../dev_lib.sh"
. "$(dirname "$0")/../../examples.sh"
developer
need runuser psql
need_helpers
hide /srv 755 && hide /run 755 && install -d -o postgres /run/postgresql || bail "can't hide /srv"
cp -r "$top/examples" . && chmod -R a+rX examples
unset PAGEFS_VOLUME PGHOST PGPORT PGUSER PGDATABASE

# paste_block N [COMMAND…]: run the Nth block, in a shell that COMMAND starts. A shell keeps the
# variables that its earlier blocks have exported.
paste_block() {
    local variables=$T/home/variables.$#
    run "${@:2}" bash -eo pipefail -c "test ! -e $variables || . $variables
        $(examples README.md "$1")
        export -p | grep -E ' (PAGEFS_VOLUME|DATABASE_URL)=' >$variables || true" </dev/null
    is "$code" 0 "example $1" || { diag "$out"$'\n'"$err" && bail 'the rest depends on it'; }
    prints_as_in_readme "$1"
}
as_root() { paste_block "$1"; }
as_developer() { paste_block "$1" me env -u PGUSER; }

as_root 1
like "$out" 'UPDATE 20000.* 99' '... the copy has the state before the mistake'
run bash -c "$(examples README.md 1)" </dev/null
like "$out" 'UPDATE 20000.* max ' 'pasted twice, it still starts the copy'
as_root 2
like "$out" ' 20000' '... the server runs again'
says file:///srv/bucket '... on the bucket' findmnt -no SOURCE /srv/fs

as_developer 3
like "$out" 'DELETE 20000' '... a run changes its copy'
url=$(dev up)
outputs '... and not the database' 20000 at "$url" 'select count(*) from orders'
as_developer 4
total=$(at "$url" 'select sum(total) from orders')
as_developer 5
outputs '... the mistake is undone' "$total" at "$url" 'select sum(total) from orders'

as_root 6
like "$out" 'DROP TABLE.* 20000.*Backed up' '... the follower has the past, and a backup'
as_root 7
outputs '... and nothing is left' '' find /srv /var/lib/pagefs -mindepth 1 -maxdepth 1
outputs 'there is no further example' '' examples README.md 8
done_testing
