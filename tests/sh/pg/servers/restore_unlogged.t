#!/bin/bash
# A restore to a state in which the server was shut down keeps the rows of unlogged tables.
# tier: full
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq

m=$T/m port=$(free_port)
export PAGEFS_VOLUME=$m
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main && pg_init "$m/data" -N --wal-segsize=1 &&
    install -do postgres "$m/space" && pg_start "$m/data" "$port" || bail 'no server'
sql "$port" "create tablespace space location '$m/space'"
sql "$port" 'create unlogged table near as select generate_series(1, 1000) n;
    create index on near (n); create unlogged table far tablespace space as select 7 n'
sql "$port" 'vacuum near'
quietly pagefs snapshot create running
pg_stop "$m/data" && quietly pagefs snapshot create stopped
facts() { # rows by a scan and by the index, those in the tablespace, and the timeline
    pg_start "$m/data" "$port" && sql "$port" 'select count(n + 0) from near' &&
        PGOPTIONS='-c enable_seqscan=off' sql "$port" 'select count(*), (select count(*) from far),
            (select timeline_id from pg_control_checkpoint()) from near where n > 0' &&
        pg_stop "$m/data"
}

quietly pagefs branch create copy --from running
tells 0 'unlogged tables are empty.*: postgres.public.far, postgres.public.near' \
    'a copy of a running server names them' pagefs pg start copy -p "$port"
quietly pagefs pg stop copy && quietly pagefs branch delete copy

json '[.new_timeline, .keeps_unlogged]' '[true,true]' 'a restore to a stopped server' \
    pagefs branch restore main --to stopped -j
outputs '... keeps them, on a new timeline' $'1000\n1000|1|2' facts
outputs '... and leaves nothing of its work' '' find "$m/data" -name 'pagefs.unlogged'

PAGEFS_FAILPOINT=unlogged-put-back run pagefs branch restore main --to stopped
ok 'one that is killed while it puts them back has to recover again' \
    test -e "$m/data/recovery.signal"
quietly pagefs pg start main -p "$port" && adopt "$(head -n1 "$m/data/postmaster.pid")"
pg_stop "$m/data"
outputs '... which empties all of them' $'0\n0|0|4' facts

says 'unlogged tables are empty' 'a restore to a running server' \
    pagefs branch restore main --to running
outputs '... empties them' $'0\n0|0|5' facts
umount_vol "$m"
done_testing
