#!/bin/bash
# tier: full
# Postgres commits on a machine that another has already replaced. All of those commits can be
# queried afterwards, beside the server that went on without them.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../postgres.sh"
need_mounts
need_postgres
need jq
m=$T/m port=$(free_port)
bench() { quietly "$PGBIN/pgbench" -p "$port" "$@"; }
digest="select count(*), (select md5(string_agg(abalance::text, ',' order by aid))
    from pgbench_accounts) from pgbench_history"

quietly mkfs.pagefs "$s"
on a "$m" -o branch=main,journal_upload_interval=1h,max_upload_lag=never || bail 'no mount'
pg_init "$m/data" -N -k && pg_start "$m/data" "$port" || bail 'no server'
bench -i && bench -nt 100
quietly pagefs sync "$m"
on b "$T/b.m" -o branch=main,takeover,ignore=loss || bail 'no takeover'
bench -nt 200 && sql "$port" 'vacuum full' && sql "$port" checkpoint && bench -nt 200
acknowledged=$(sql "$port" "$digest")
pg_kill9 "$(head -n1 "$m/data/postmaster.pid")"
fails 16 "aren't part of the volume.*They stay in $T/a" 'umount says that commits are left out' \
    pagefs umount "$m"

ok 'a server starts on the other machine' pagefs pg start -V "$T/b.m" main --port "$port"
adopt "$(head -n1 "$T/b.m/data/postmaster.pid")"
bench -nt 50
run pagefs branch rescue -j -V "$T/b.m" "$T/a"
outputs 'the rescued branch has every commit' "$acknowledged" \
    pagefs psql -V "$T/b.m" "$(jq -r '.branches[0]' <<<"$out")" -XAtc "$digest"
like "$acknowledged" '^500\|' '... all 500'
outputs '... and production only its own' 150 sql "$port" 'select count(*) from pgbench_history'
pg_stop "$T/b.m/data"
ok 'unmounted' pagefs umount "$T/b.m"
ok '... and sound' pagefs check "$T/b"
done_testing
