#!/bin/bash
# tier: integration
# pg upgrade under a writer: what it keeps, and going back.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
old=${OLD_POSTGRES:-15}
need_two_postgres "$old" 17
need jq
M=$T/m data=$T/m/data port=$(free_ports 2)
replica=$((port + 1))
export PAGEFS_VOLUME=$T/v
mkvol "$T/v" && mount_vol "$T/v" "$M" -o branch=main && pg_init "$data" -N -k --wal-segsize=1 ||
    bail 'no cluster'
install -do postgres "$M/space" "$data/conf.d"
echo "include_dir 'conf.d'" >>"$data/postgresql.conf"
printf '%s\n' 'work_mem = 7MB' 'vacuum_defer_cleanup_age = 0' >"$data/conf.d/own.conf"
quietly pagefs pg start main -p "$port" --set max_connections=33 || bail 'no server'
sql "$port" "create tablespace space location '$M/space'"
sql "$port" "alter system set temp_buffers = '9MB'"
sql "$port" "create table acked (n int primary key); create extension pg_stat_statements;
    create table big tablespace space as select n, md5(n::text) from generate_series(1, 50000) n;
    create table parted (n int) partition by range (n);
    create table part partition of parted default;
    insert into parted values (1); create unlogged table cache as select 7 n; checkpoint"
quietly pagefs pg replica main -p "$replica" --set work_mem=3MB || bail 'no replica'
sql "$port" "alter system set synchronous_standby_names = '\"main-replica\"'"
quietly sql "$port" 'select pg_reload_conf()'
quietly pagefs branch protect main
dump() {
    /usr/lib/postgresql/17/bin/pg_dump -p "$port" -T acked | grep -v '^--\|restrict ' | md5sum
}
before=$(dump) then=$(now) pid=$(head -n1 "$data/postmaster.pid")
writer_start "$port"

says 'Expect about [0-9]+ s' 'a rehearsal' pagefs pg upgrade main --dry-run
like "$err" 'vacuum_defer_cleanup_age.*own.conf' '... names an obsolete setting'
is "$(head -n1 "$data/postmaster.pid") $(branches)" "$pid main main-replica" \
    '... and changes nothing'
ok '... not even that' grep -q ^vacuum_defer "$data/conf.d/own.conf"

says "main has Postgres 17 now, on port $port" 'the upgrade' pagefs pg upgrade main
diag "$err$out"
like "$err" 'ALTER EXTENSION pg_stat_statements UPDATE' '... names an outdated extension'
writer_goes_on
is "$(major "$port") $(lost "$port")" '17 0' '... loses no commit'
is "$(dump)" "$before" '... keeps all tables, also unlogged ones'
outputs '... and settings, wherever they were made' '7MB 9MB 33 on on' sql "$port" "select
    string_agg(current_setting(name), ' ') from unnest(array['work_mem', 'temp_buffers',
    'max_connections', 'data_checksums', 'fsync']) name"
outputs '... has full statistics' 101 sql "$port" \
    "select cardinality(histogram_bounds) from pg_stats where tablename = 'big' and attname = 'n'"
outputs '... also of partitioned tables' 1 \
    sql "$port" "select count(*) from pg_stats where tablename = 'parted'"
says '^PG_17_[0-9]+$' '... leaves no old files in the tablespace' ls "$M/space"
is "$(major "$replica") $(sql "$replica" 'show work_mem')" '17 3MB' '... and replaces the replica'
is "$(branches)" 'main main-DATE main-replica' '... and keeps the old branch'
fails 1 protected '... and the protection' pagefs branch reset main --to main
says "^$old.*50000" 'earlier history is read with the old programs' pagefs psql "main@$then" -XAtc \
    "select current_setting('server_version'), count(*) from big"
says 'CREATE TABLE.*big' '... and has its log' pagefs pg log "main@$then"
tells 0 'pg log BRANCH@TIME' '... to which --until points' pagefs pg log main --until "$then"
run pagefs undo --since "$then" --table big
like "$err" 'nothing earlier is taken back' "... and an undo says that it doesn't reach it"
says '^17.*50000' 'a copy of the new cluster' pagefs psql main -XAtc \
    "select current_setting('server_version'), count(*) from big"
fails 1 'Postgres 17 already' 'a second upgrade' pagefs pg upgrade main
quietly pagefs branch unprotect main
fails 1 'upgrade --rollback' 'a restore across it' pagefs branch restore main -rt "main@$then"

quietly pagefs branch create copy
fails 1 "wasn't upgraded itself" "a copy can't go back" pagefs pg upgrade copy --rollback
says 'loses [0-9]+ commits.*acked' 'what going back would lose' pagefs pg upgrade main --rollback -n
diag "$out"
is "$(major "$port")" 17 '... is only listed'
writer_stop
rows=$(sql "$port" 'select count(*) from acked')
json .to "$old" 'going back' pagefs pg upgrade main --rollback --json --ignore commits
kept=$(jq -r .kept <<<"$out")
is "$(jq .lost_commits <<<"$out")" $((rows - $(sql "$port" 'select count(*) from acked'))) \
    '... counts the lost commits exactly'
outputs '... and keeps them' "$rows" pagefs psql "$kept" -XAtc 'select count(*) from acked'
is "$(major "$port") $(major "$replica") $(dump)" "$old $old $before" '... the old version runs'
ok '... and commits' sql "$port" 'insert into acked values (-1)'
fails 1 'no upgrade to take back' '... only once' pagefs pg upgrade main --rollback
quietly pagefs pg stop main-replica && quietly pagefs pg stop main
done_testing
