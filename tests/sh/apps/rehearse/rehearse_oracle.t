#!/bin/bash
# tier: full
# sanitizers: yes
# A rehearsal against the original server: what it says is blocked really is, and a client gets the
# same answers from both.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
/usr/bin/python3 -c 'import psycopg' 2>/dev/null || skip_all 'needs python3-psycopg'
pg_since 15 || skip_all 'needs Postgres 15'
blocking=(/usr/bin/python3 -B "$top/tests/sh/apps/rehearse/blocking.py")
talks=(/usr/bin/python3 -B "$top/tests/sh/apps/rehearse/conversations.py")

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
"${blocking[@]}" schema >"$T/schema.sql" && make_shop autovacuum=off fsync=off <"$T/schema.sql"
export PGPORT=$port PGDATABASE=shop

pagefs rehearse -V "$m" --json --max-lock 1h --set fsync=off --show-values -- \
    "${blocking[@]}" migrate >"$T/report" 2>"$T/errors"
is "$? $(jq .exit_status "$T/report")" '1 0' \
    'each form of DDL runs, sent in several ways; some destroy data' || diag "$(<"$T/errors")"
says '^[5-9][0-9] forms agree$' '... and a second session is blocked where the report says so' \
    "${blocking[@]}" check "$T/report"

pagefs rehearse -V "$m" --json --max-lock 1h --set fsync=off -- "${talks[@]}" "$T/relayed" \
    >"$T/report" 2>"$T/errors"
is "$? $(jq .exit_status "$T/report")" '2 0' 'conversations, some of whose transactions fail' ||
    diag "$(<"$T/errors")"
for negotiation in postgres direct; do
    pagefs rehearse -V "$m" --set fsync=off -- "${talks[@]}" "$T/tls-$negotiation" "$negotiation" \
        >"$T/errors" 2>&1
    ok "... are the same over TLS ($negotiation)" diff -u "$T/relayed" "$T/tls-$negotiation"
done
quietly "${talks[@]}" "$T/direct"
ok '... get the answers of the server itself' diff -u "$T/direct" "$T/relayed"
is "$(jq -c '[.transactions[].statements[] | select(.sql | test("^(do|call)")).exact]' \
    "$T/report")" '[true,false,false,true]' 'a routine that commits is marked as sampled'
done_testing
