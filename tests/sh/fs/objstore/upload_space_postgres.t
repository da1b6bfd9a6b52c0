#!/bin/bash
# tier: full
# Postgres loads more than the disk holds, on a volume with a bucket and a safekeeper, while the
# bucket is away. Neither a copy's server nor production's gets an error.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../bucket.sh"
. "$(dirname "$0")/../../postgres.sh"
need_mounts
need_postgres
need pagefs-safekeeper
bucket_up
m=$T/m port=$(free_port) copy_port=$(free_port) keeper=127.0.0.1:$(free_port)
copy=$m/.pagefs/branches/copy
small_disk 400
spawn pagefs-safekeeper --id 1 --data-dir "$T/sk" --listen "$keeper" --reserve 16M --trim
wait_for 60 bash -c ": </dev/tcp/${keeper/://}" || bail 'no safekeeper'

# load PORT: writes about 400 MB of table and WAL in the background, as $loader.
load() {
    sql "$1" "create table loaded (n int, body text);
        alter table loaded alter body set storage plain;
        insert into loaded select n, repeat(md5(n::text), 60) from generate_series(1, 100000) n" &
    loader=$!
    adopt "$loader"
}
is_loaded() { wait "$loader" && test "$(sql "$1" 'select count(*) from loaded')" = 100000; }

new_volume load
on disk/a "$m" -o "branch=main,flush_journal=16,safekeepers=$keeper" || bail 'no mount'
pg_init "$m/data" -N -k && pg_start "$m/data" "$port" || bail 'no server'
sql "$port" 'create table orders as select 1 as n' && pg_stop "$m/data"
mkdir "$copy"
# After autovacuum has analyzed a catalog, the next session writes pg_internal.init, and would wait.
pg_start "$m/data" "$port" autovacuum=off && pg_start "$copy/data" "$copy_port" || bail 'no servers'
quietly pagefs sync "$m"

store_goes_away
load "$copy_port"
ok "a copy's load waits for the bucket" wait_for 180 writers_wait "$m"
ok '... while production commits' sql "$port" 'insert into orders select generate_series(2, 1000)'
store_returns
ok '... and ends when the bucket is back' is_loaded "$copy_port"
pg_stop "$copy/data"
quietly pagefs sync "$m"

store_goes_away
load "$port"
ok "production's load waits, too" wait_for 180 writers_wait "$m"
outputs '... while queries are answered' 1000 sql "$port" 'select count(*) from orders'
store_returns
ok '... and ends' is_loaded "$port"
outputs 'no server has logged an error' '' sed -En '/ERROR|FATAL|PANIC/p' "$PGLOGS"/*.log
pg_stop "$m/data"
ok 'unmounted' pagefs umount "$m"
done_testing
