#!/bin/bash
# tier: full
# A gateway serves the tokens and databases that releases have stored
# (tests/released/make/gateway.sh).
. "$(dirname "$0")/../../stored.sh"
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
gateway_port=8433 gateway_pg_port=6543

with_token() { PAGEFS_TOKEN=$(<"$T/expected/$1") "${@:2}"; }
is_guarded() {
    pagefs -V "$m" branch list -j |
        jq -e '.branches[] | select(.name == "masked").purpose == "masked"'
}

for release in $(releases_with gateway); do
    unpack "$release" gateway
    masked=$(<"$T/expected/masked") plain=$(<"$T/expected/plain")
    mount_vol "$T/shop" "$m" && gateway_start --volume "$T/shop" || bail "$release: no gateway"
    PAGEFS_TOKEN=$(<"$T/expected/admin")

    ok "$release: a masked database is guarded without being used" wait_for 30 is_guarded
    fails 1 'masked database' '... against a reset of its branch' pagefs -V "$m" branch reset masked
    as_recorded '... the databases are listed' names with_token reader names
    fails 1 'create' '... a token keeps its limits' with_token reader pagefs db create other
    fails 1 'token' '... and a revoked one stays so' with_token revoked pagefs db list
    as_recorded '... a database has its URL and its rows' plain_rows at "$plain" 'table people'

    pagefs -V "$m" undo "$(<"$T/expected/xid")" >"$T/undo.sql" 2>"$T/notes" || bail 'no SQL'
    fails 3 'database is masked' "... printed SQL doesn't unmask the masked one" \
        "$PGBIN/psql" -XAtqw "$masked" -f "$T/undo.sql"
    outputs '... which has only masked rows' hidden at "$masked" 'table people'
    ok '... and can be reset' pagefs db reset masked
    outputs '... by its stored mask' hidden at "$masked" 'table people'

    for name in masked plain; do quietly pagefs db delete "$name"; done
    gateway_stop && umount_vol "$m" || bail "the gateway doesn't end"
done
done_testing
