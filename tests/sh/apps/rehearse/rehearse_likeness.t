#!/bin/bash
# tier: full
# A rehearsal's copy is like production, or the report says how it isn't.
. "$(dirname "$0")/schemas_lib.sh"
new_schema "create table t (id int primary key, state text, note text) with (fillfactor = 90);
    insert into t select g, 'new', md5(g::text) from generate_series(1, 50000) g"
create_schemas
append backfill 'update t set state = state where id % 50 = 0'
wal() { as owner -c "select pg_current_wal_insert_lsn() - '0/0'"; }
restart() { pg_stop "$data" && pg_start "$data" "$port" "$@" || bail 'no restart'; }

# With wal_log_hints, merely reading what was written lately makes page images.
for images in on off; do
    restart "full_page_writes=$images" wal_log_hints=on lock_timeout=700
    as owner -f "$T/backfill" && sql "$port" checkpoint
    run rehearse backfill
    told=$(report .wal_bytes) start=$(wal)
    as owner -f "$T/backfill"
    written=$(($(wal) - start))
    ok "full_page_writes=$images: the report has $told bytes of WAL, and production $written" \
        test $((told * 2)) -ge "$written" -a "$told" -le $((written * 2))
done
like "$(report .machine)" 'load average [0-9]' "the report has the machine's load"
unlike "$(report .caveats)" 'full_page_writes|--role|publications' '... and no needless caveat'

add=(psql -Xc 'alter table s1.t add b int')
prints 0 '"lock_timeout_ms": 700' "settings on production's command line count" \
    pagefs rehearse --strict --max-lock 1h --json -- "${add[@]}"
like "$(report .caveats)" 'ran as the superuser .* belongs to owner' 'another role is mentioned'
sql "$port" 'alter role owner set lock_timeout = 0; create publication p' -d shop
prints 1 "without a lock_timeout.*has publications" \
    "the role's settings count" pagefs rehearse --strict --role owner -- "${add[@]}"
allow=$(sed -n 's/^ *If it is meant: //p' <<<"$out")
prints 0 'passes all checks.*Acknowledged: REASON' 'the printed acknowledgement works' \
    pagefs rehearse --strict --max-lock 1h --role owner -- "${add[@]}" -c "$allow"

prints 1 "s1.t may be overwritten. It wasn't compared" "a table that --warm spares doesn't pass" \
    rehearse backfill --strict --warm nothing
prints 1 'For role web, logging in now fails' 'a role that is locked out is reported' \
    pagefs rehearse --strict -- psql -Xc 'alter role web nologin'
prints 1 'row security hides all of them' '... and so is one that no longer sees rows' \
    pagefs rehearse --strict --show-values -- psql -Xc 'alter table s1.t enable row level security'
prints 1 'SQLSTATE 22P02' '--hide-values' pagefs rehearse --strict --hide-values -- \
    psql -Xc 'alter table s1.t alter state type int using 0'
unlike "$out" '"new"' "... hides the rows of the application's statements, too"

# Without its baseline, a rehearsal can't be green.
cat >"$T/end-baseline" <<SCRIPT
own=\$(psql -XAtc 'show data_directory')
for pid in "$m"/branches/*/data/postmaster.pid; do
    case \$pid in "\$own"/* | */main/*) continue ;; esac
    kill -QUIT "\$(head -n1 "\$pid")"
done
SCRIPT
prints 125 'The rehearsal is incomplete' "a baseline's crash isn't green" \
    pagefs rehearse --strict -- sh "$T/end-baseline"
prints 125 'The rehearsal is incomplete' '... nor without --strict' \
    pagefs rehearse -- sh "$T/end-baseline"

sql "$port" 'revoke usage on language plpgsql from public' -d shop
prints 125 'acting as role' "a role that can't be tried isn't green either" \
    pagefs rehearse --strict -- psql -Xc select
prints 0 "weren't all checked" '... but is only mentioned without --strict' \
    pagefs rehearse -- psql -Xc select
sql "$port" 'revoke connect on database shop from public'
prints 0 'passes all checks' "... unless it may not connect at all" \
    pagefs rehearse --strict -- psql -Xc select
outputs 'no copy is left' main branches
done_testing
