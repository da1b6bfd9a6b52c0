#!/bin/bash
# full_page_writes is only turned off with consent, comes back on when WAL leaves the volume, and a
# server without it doesn't start where the mount can't keep its pages whole.
# tier: full
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq

m=$T/m data=$T/m/data port=$(free_port) standby_port=$(free_port)
export PAGEFS_VOLUME=$m
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main && pg_init "$data" -N --wal-segsize=1 &&
    sed -i /^full_page_writes/d "$data/postgresql.conf" && pg_start "$data" "$port" &&
    sql "$port" 'create table orders as select generate_series(1, 1000) n' || bail 'no cluster'
install -d -o postgres "$T/plain"
images_are() { test "$(sql "$port" 'show full_page_writes')" = "$1"; }
turn_off() {
    sql "$port" 'alter system set full_page_writes = off' &&
        quietly sql "$port" 'select pg_reload_conf()' && wait_for 60 images_are off
}

says 'full_page_writes +on +keep .*--ignore torn-pages' 'pg tune asks for consent' \
    pagefs pg tune --apply
ok '... and leaves the setting on' images_are on
says 'now off' '... until it gets that' pagefs pg tune --apply --ignore torn-pages
ok '... and the server has it' images_are off
json '.settings[0].state' good '... which is then no longer questioned' pagefs pg tune --json

# ---- a standby on an ordinary disk ---------------------------------------------------------------

standby=$T/plain/standby
ok 'a base backup' as_postgres "$PGBIN/pg_basebackup" -p "$port" -D "$standby" -c fast -RN -X fetch
ok '... turns the setting on' wait_for 60 images_are on
ok '... also in the backup' grep -q "^full_page_writes = 'on'" "$standby/postgresql.auto.conf"

# The standby crashes while it writes a page, of which only the first half reaches the disk.
file=$standby/$(sql "$port" "select pg_relation_filepath('orders')")
sql "$port" 'checkpoint; delete from orders where n % 2 = 0' && sql "$port" 'vacuum orders' &&
    sql "$port" checkpoint || bail 'no changes'
dd if="$data/${file#"$standby"/}" of="$file" bs=4096 count=1 conv=notrunc status=none
pg_start "$standby" "$standby_port" || bail 'no standby'
has_rows() { test "$(sql "$standby_port" 'select count(*), sum(n) from orders')" = '500|250000'; }
ok '... so the standby repairs a torn page' wait_for 20 has_rows

sql "$port" 'alter system set full_page_writes = off' &&
    quietly sql "$port" 'select pg_reload_conf()'
ok 'a standby that is connected keeps the setting on' \
    wait_for 60 grep -q "^full_page_writes = 'on'" "$data/postgresql.auto.conf"
pg_stop "$standby"

# ---- an archive ----------------------------------------------------------------------------------

pg_stop "$data" && pg_start "$data" "$port" archive_mode=on archive_command=true && turn_off ||
    bail 'no archive'
quietly sql "$port" 'insert into orders values (0); select pg_switch_wal()'
ok 'a segment for the archive turns the setting on' wait_for 60 images_are on

sql "$port" 'alter system reset full_page_writes' && pg_stop "$data" &&
    echo 'full_page_writes = off' >>"$data/postgresql.conf" && pg_start "$data" "$port" &&
    as_postgres "$PGBIN/pg_basebackup" -p "$port" -D "$T/plain/other" -c fast -N || bail 'no backup'
ok 'a value in postgresql.conf stays' images_are off
pg_stop "$data"

# ---- a server that the mount can't inspect -------------------------------------------------------

mount_in=(setpriv --bounding-set -sys_ptrace)
umount_vol "$m" && mount_vol "$T/v" "$m" -o branch=main || bail 'no mount'
fails 1 'could not start server' "a server whose pages might be torn doesn't start" \
    as_postgres "$PGBIN/pg_ctl" start -w -D "$data" -l "$PGLOGS/refused.log" -o "-p $port"
says 'UNSAFE +full_page_writes is off' '... and status says why' pagefs status
ok '... unless it writes images' pg_start "$data" "$port" full_page_writes=on
outputs '... and nothing is lost' 501 sql "$port" 'select count(*) from orders'
pg_stop "$data"
umount_vol "$m"
done_testing
