#!/bin/bash
# tier: full
# postgres: each version
# A replica's storage stays small, and what its primary has dropped is freed.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../renewal.sh"

rewrite() { sql "$first" 'update t set pad = md5(random()::text)' && sql "$first" 'vacuum t'; }
is_small() { (($(stored main-replica) * 10 < $(stored main))); }
is_replaced() { test "$(field_of main-replica id)" != "$id" && is_streaming; }
log=$B/main-replica/pg/pagefs-postgres.log

mkvol "$V" && mount_vol "$V" "$M" -o idle=1 && start_primary 60000 &&
    start_replica --set work_mem=7MB && configure "$second" temp_buffers 9MB || bail 'no servers'

# ---- by gc ---------------------------------------------------------------------------------------

for _ in {1..10}; do rewrite; done
wait_for 60 has_caught_up
id=$(field_of main-replica id)
ok 'after ten rewrites of the table, the replica is large' eval '! is_small'
quietly pagefs gc --dry-run
outputs 'a dry run of gc leaves it alone' "$id" field_of main-replica id
tells 0 'Renewing the replica main-replica: it stores over 5 %' 'gc renews it' pagefs gc
ok '... to under a tenth of its primary' is_small
diag "primary: $(stored main) bytes, replica: $(stored main-replica)"
ok '... with all rows, at once' has_caught_up
outputs '... its command line and its own settings' '7MB|9MB' \
    sql "$second" "select current_setting('work_mem'), current_setting('temp_buffers')"
outputs '... and no other branch' 'main main-replica' names
outputs '... as a standby' true field_of main-replica standby
id=$(field_of main-replica id)
quietly pagefs gc
outputs 'a fresh one is not due' "$id" field_of main-replica id

# ---- by itself -----------------------------------------------------------------------------------

restart() {
    quietly pagefs pg stop main-replica && quietly pagefs pg start main-replica -p "$second" "$@" &&
        wait_for 60 is_streaming
}
restart --renew-after never && restart && rewrite && rewrite && wait_for 60 has_caught_up
quietly pagefs gc
outputs 'never means never, also after a restart' "$id" field_of main-replica id
ok '... and has no watcher' wait_for 20 eval "! pgrep -f 'renew --watch -V $V'"

quietly pagefs snapshot create held --of main-replica
restart --renew-after 1s --end-idle-sessions
ok 'the log says why one that is due stays' wait_for 60 grep 'has snapshots.*held' "$log"
quietly pagefs snapshot delete held
ok 'without that, it is renewed by itself' wait_for 60 is_replaced
ok '... and says so' wait_for 60 grep 'pagefs: the replica was renewed' "$log"

sql "$first" 'create table old as select gen_random_uuid() from generate_series(1, 600000)'
id=$(field_of main-replica id)
rewrite
ok '... and so is its successor' wait_for 60 is_replaced

# ---- what the primary has dropped ----------------------------------------------------------------

restart --renew-after never && quietly pagefs pg renew main-replica --end-idle-sessions
sql "$first" 'drop table old; checkpoint'
quietly pagefs retention --time 0 && quietly pagefs gc
before=$(stored main)
restart --end-idle-sessions
tells 0 'no longer needs' 'a replica is due when it outlives the retention' pagefs gc
is_freed() { quietly pagefs gc && ((before - $(stored main) > 9000000)); }
ok '... which frees 9 MB of random values' wait_for 60 is_freed

# ---- its history becomes the primary's -----------------------------------------------------------

quietly pagefs retention --time 1h
insert() { sql "$first" 'insert into t values (txid_current()) returning n' | head -n1; }
early=$(insert)
wait_for 60 is_streaming && quietly pagefs pg renew main-replica
late=$(insert)
rewrite
ok 'a renewed replica can be promoted' pagefs pg promote main-replica
outputs '... and lists the commits from before and after its renewal' "[$early,$late]" \
    json_of "[.transactions[].xid | select(. >= $early)] | sort" \
    pagefs pg log main --kind insert --table t
quietly pagefs pg stop main
ok 'no watcher is left' wait_for 60 eval "! pgrep -f 'renew --watch -V $V'"
umount_vol "$M"
done_testing
