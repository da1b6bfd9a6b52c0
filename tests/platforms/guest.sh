#!/bin/bash
# One machine's turn with the volume on the shared disk (machines.t). It takes over from the
# previous machine, and leaves a mistake for the next one to undo.
test "$PPID" = 1 && test -n "$TURN" || exit # it switches the machine off
. "$(dirname "$0")/../sh/lib.sh"
need_postgres

export PAGEFS_VOLUME=/srv/volume PGHOST=/tmp
PGSOCKETS=/tmp # the same on each machine
m=/mnt/pg data=/mnt/pg/data port=5432 options=branch=main,flush_journal=16M
rows='select count(*), sum(id), bool_and(note = md5(id::text)) from orders'
whole='1000|500500|t' damaged='900|495450|t'

start() { pg_start "$data" $port || bail 'no server'; }
has_layers() { [[ $(pagefs status) =~ layers\ +[1-9] ]]; }
mistake() { sql $port 'delete from orders where id <= 100; select txid_current()'; }
undo() { # WHOSE XID
    ok "$1 DELETE is undone" pagefs undo "$2" --apply
    outputs '... and the rows are back' "$whole" sql $port "$rows"
}

create() {
    mkvol /srv/volume && mount_vol /srv/volume $m -o $options &&
        pg_init "$data" --data-checksums --wal-segsize=1 || bail 'no cluster'
    start
    sql $port 'create table orders (id int primary key, note text);
        insert into orders select n, md5(n::text) from generate_series(1, 1000) n'
}

take_over() {
    ok "the other machine's volume is intact" pagefs check /srv/volume
    mount_vol /srv/volume $m -o $options || bail 'no mount'
    outputs '... with its branch' "$damaged" pagefs psql "copy$((TURN - 1))" -XAtc "$rows"
    rm -f "$data/postmaster.pid" # after a boot, another process may have that number
    start
    outputs '... and its last commit' "$damaged" sql $port "$rows"
    undo "the other machine's" "$(</srv/xid)"
}

kill_and_copy() {
    local xid
    xid=$(mistake)
    pg_kill9 "$(head -n1 "$data/postmaster.pid")"
    ok 'Postgres and the mount are killed' crash_and_mount /srv/volume $m -o $options
    start
    outputs '... and no commit is lost' "$damaged" sql $port "$rows"

    ok 'a running server is branched' pagefs branch create "copy$TURN"
    ok '... the copy starts' pagefs pg start "copy$TURN" -p 5433
    undo 'a' "$xid"
    outputs '... but not in the copy' "$damaged" sql 5433 "$rows"
    quietly pagefs pg stop "copy$TURN"
    ok 'the next machine gets layers as well as a journal' wait_for 120 has_layers
}

like "$(uname -r)" '^6\.1\.' "Linux $(uname -rm)"
if test "$TURN" = 1; then create; else take_over; fi
says 'priority +(normal|short)' 'no real time under a CPU quota of cgroups v2' pagefs status
test "$TURN" = 3 || kill_and_copy
mistake >/srv/xid && sync /srv/xid /srv
echo 'power cut'
stty -F /dev/console sane # waits until the console has sent everything
busybox poweroff -nf
