#!/bin/bash
# tier: full
# Projects of `pagefs dev` that releases have stored (tests/released/make/dev.sh) keep their
# databases and their import.
. "$(dirname "$0")/../../stored.sh"
. "$(dirname "$0")/../../dev_lib.sh"
developer
count_after() { at "$(dev "$1")" "$count"; } # a command that prints a URL

for release in $(releases_with dev); do
    unpack "$release" dev
    cd "$T/home/shop" || exit
    as_recorded "$release: the checked-out database has its URL" login dev url
    as_recorded '... and its rows' login_rows at "$(<"$T/expected/login")" 'table orders'
    git switch -q main
    as_recorded "... another git branch's has its URL" main dev url
    as_recorded '... and its rows' main_rows at "$(<"$T/expected/main")" 'table orders'
    outputs '... a reset goes back to the import' 3 count_after reset
    git switch -qc new
    ok '... a new git branch gets a database' count_after url
    ok '... and all is stopped' dev stop
done
done_testing
