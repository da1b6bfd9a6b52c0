#!/bin/bash
# tier: full
# Postgres's temporary files take no journal, survive the mount's process, and are bounded. Other
# states have them empty, and Postgres cleans up there.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need_postgres
need jq pagefs-safekeeper pagefs-pageserver

port=$(free_port) v=$T/embedded m=$T/m
pg=$m/branches/main/pg space=$m/branches/main/space
settings=(work_mem=64kB temp_buffers=800kB autovacuum=off fsync=off log_temp_files=0)
rows="select md5(g::text) || repeat('x', 200) t from generate_series(1, 20000) g" # 5 MB
sorted="select count(*) from ($rows order by 1 offset 0) s"

of_status() { json_of "$1" pagefs status "$m"; }
journal() { of_status '.branches[] | select(.name == "main") | .store.head_bytes'; }
has_none() { test "$(of_status .scratch.charged_bytes)" = 0 -a -z "$(ls "$v/pagefs-scratch")"; }
has_files() { (($(of_status .scratch.files) <= $1)); }
lends_as_before() { (($(of_status .scratch.passthrough_files) <= lent)); }
# ask SQL: in a session that stays; sets $out to one line.
ask() { echo "$1;" >&"${session[1]}" && read -r -t 120 out <&"${session[0]}"; }
answers() { out= && ask "$2" && is "$out" "$1" "$3"; } # WANTED SQL NAME
open_session() {
    coproc session { exec "$PGBIN/psql" -p "$port" -XAtq 2>&1; }
    adopt $!
}
# put TEXT FILE: write it as a program that is called like the server.
put() { printf %s "$1" | "$T/postgres" of="$2" conv=notrunc status=none; }

mkdir "$T/bin" && cp "$PAGEFS_BIN/mount.pagefs" "$T/bin" && cp "$(command -v dd)" "$T/postgres"
# Root mounts a volume of another user.
mkvol "$v" && chown -R postgres "$v" &&
    PATH=$T/bin:$PATH mount_vol "$v" "$m" -o supervise &&
    pg_init "$pg" -N &&
    install -d -o postgres -m 700 "$space" && pg_start "$pg" "$port" "${settings[@]}" &&
    sql "$port" "create tablespace space location '$space'" &&
    sql "$port" "create table plain as $rows" && sql "$port" 'vacuum freeze plain' &&
    sql "$port" checkpoint || bail 'no server'
supervisor=$(of_status .supervisor.pid)
adopt "$supervisor"

# ---- no journal ----------------------------------------------------------------------------------

parallel='set parallel_setup_cost = 0; set parallel_tuple_cost = 0;
    set min_parallel_table_scan_size = 0; set enable_mergejoin = off; set work_mem = 256;
    select count(*) from plain a join plain b using (t)'
# takes_no_journal WHAT SQL
takes_no_journal() {
    local before made
    before=$(journal) made=$(of_status .scratch.created)
    outputs "$1: the answer" 20000 sql "$port" "$2"
    ok "$1: scratch files" test "$(of_status .scratch.created)" -gt "$made"
    ok "$1: no journal" test $(($(journal) - before)) -lt 1000000
}
takes_no_journal 'a sort' "$sorted"
takes_no_journal 'a parallel join' "$parallel"
ok '... in filesets' grep -q 'temporary file.*fileset' "$PGLOGS/$port.log"
takes_no_journal 'in a tablespace' \
    "set temp_tablespaces = space; create temp table x as $rows; $sorted"
ok 'their space is free again' wait_for 60 has_none

# ---- a new process -------------------------------------------------------------------------------

open_session
xattrs=$(of_status '.requests.getxattr // 0')
answers 20000 "create temp table kept as $rows; select count(*) from kept" 'a temporary table'
if printf '%s\n' 6.12 "$(uname -r)" | sort -CV; then
    ok '... without a GETXATTR for each page' \
        test $(($(of_status '.requests.getxattr // 0') - xattrs)) -lt 300
else
    skip 'no GETXATTR for each page' 'the kernel is too old'
fi
ask "select pg_relation_filepath('kept')" && file=$out
ask "select sum(hashtext(t)) from plain" && sum=$out
answers 1 "begin; declare c scroll cursor for select 1 from kept order by t; fetch c" 'a cursor'
if (($(of_status '.scratch.limit_bytes / 1e9 | floor') >= 10)) &&
    printf '%s\n' 6.9 "$(uname -r)" | sort -CV && ! grep -q 'no passthrough' "$v.log"; then
    is "$(of_status '.scratch.passthrough_files >= 2')" true 'both are in passthrough'
else
    skip 'passthrough' 'the kernel or the disk is not fit for it'
fi
content=$(cksum <"$pg/$file")
ok 'a restart' pagefs restart "$m"
# shellcheck disable=SC2016 # for the script
printf '#!/bin/sh\ntest "$1" = --can-resume=1\n' | install /dev/stdin "$T/bin/mount.pagefs"
fails 1 "can't continue" '... but not into a program that is too old' pagefs restart "$m"
end_process KILL "$(of_status .pid)"
is "$(cksum <"$pg/$file")" "$content" 'after a restart and a crash, a file can be opened once more'
answers 1 'fetch last from c' '... the cursor goes on'
answers "$((2 * sum))" 'commit; insert into kept table plain; select sum(hashtext(t)) from kept' \
    '... and the table has its rows'
fails 1 'not permitted' 'a temporary file keeps its name' mv "$pg/$file" "$pg/saved"

# ---- other states --------------------------------------------------------------------------------

cp "$pg/$file" "$pg/base/1/t9_9"
sql "$port" checkpoint && quietly pagefs branch create -V "$v" copy || bail 'no branch'
is "$(stat -c %s "$m/branches/copy/pg/$file")" 0 'a branch has the file empty'
ok '... but not a copy of it with such a name' cmp "$pg/$file" "$m/branches/copy/pg/base/1/t9_9"

# A quota rules out passthrough, so these write with it and read without it.
turns=$pg/base/pgsql_tmp/pgsql_tmp0.0 read='' lent=$(of_status .scratch.passthrough_files)
for word in one two six; do
    put $word "$turns" && wait_for 60 lends_as_before &&
        quietly pagefs branch set -V "$v" main --quota 1T
    loans=$(of_status .scratch.passthroughs) read+=$(<"$turns")
    test "$(of_status .scratch.passthroughs)" = "$loans" || read+=' (lent) '
    quietly pagefs branch set -V "$v" main --quota 0
done
is "$read" onetwosix 'the kernel caches nothing that passthrough has changed'

other=$m/branches/copy/pg
touch "$other/postmaster.pid" && put data "$other/base/1/t1_2" && rm "$other/postmaster.pid"
before=$(of_status .scratch.files)
ok 'a branch with a temporary file is deleted' pagefs branch delete -V "$v" copy
ok '... and the file with it' wait_for 60 has_files $((before - 1))

kill -STOP "$supervisor"
server=$(head -n1 "$pg/postmaster.pid")
end_process KILL "$(of_status .pid)" "$supervisor"
pg_kill9 "$server"
umount -l "$m"
ok 'after kill -9, the volume is clean' pagefs check "$v"
mount_vol "$v" "$m" -o scratch_size=8M || bail 'no mount'
ok '... scratch files are gone' test ! -e "$v/pagefs-scratch"
ok '... Postgres starts' pg_start "$pg" "$port" "${settings[@]}"
ok '... removes the file' test ! -e "$pg/$file"
ok '... and drops its table' sql "$port" "do \$\$ begin execute (select format('drop table %s',
    oid::regclass) from pg_class where relname = 'kept'); end \$\$"

# ---- the bound -----------------------------------------------------------------------------------

fails 1 'No space left' 'a sort that is too large fails' sql "$port" \
    'select count(*) from (select t from plain, generate_series(1, 3) order by t offset 0) s'
ok '... and frees its space' wait_for 60 has_none
takes_no_journal 'a sort by requests' "$sorted"
is "$(of_status .scratch.passthroughs)" 0 '... since the limit leaves no room for a loan'
pg_stop "$pg"
umount_vol "$m"
ok 'an unmount leaves nothing' test ! -e "$v/pagefs-scratch"

mount_vol "$v" "$m" -o noscratch && : >"$pg/postmaster.pid" || bail 'no mount'
put data "$pg/base/1/t1_2"
crash_and_mount "$v" "$m"
is "$(<"$pg/base/1/t1_2")" data 'with noscratch, they are ordinary files'
umount_vol "$m"

# ---- a crash at each step ------------------------------------------------------------------------

life() { put data "$1" && test "$(<"$1")" = data && rm "$1"; }
has_recovered() { test "$(of_status .supervisor.crashes)" = 1 && has_none; }
for step in scratch-made {create,open,release,unlink}-unanswered scratch-removal; do
    PAGEFS_FAILPOINT=$step mount_vol "$v" "$m" -o supervise || bail 'no mount'
    adopt "$(of_status .supervisor.pid)"
    ok "killed at $step: a file lives on" life "$pg/base/1/t2_3"
    ok '... and leaves nothing' wait_for 60 has_recovered
    pagefs umount "$m"
done
ok 'the volume is clean' pagefs check "$v"

# ---- a served volume -----------------------------------------------------------------------------

v=$T/volume
served_up && mkdir "$T/heir" &&
    mount.pagefs "pagefs://$ps_address" "$m" \
        -o "supervise,$certificate,local=$T/served,log=$T/served.log" || bail 'no served mount'
adopt "$(of_status .supervisor.pid)"
pg=$m/branches/main
mkdir -p "$pg"/{base/1,global} && touch "$pg"/{postmaster.pid,global/pg_control}
put data "$pg/base/1/t1_2" && sync "$pg/base/1/t1_2"
ok 'served: a restart' pagefs restart "$m"
is "$(<"$pg/base/1/t1_2")" data '... keeps a file that nobody has open'
echo more >>"$pg/base/1/t1_2" && mkdir "$pg/acquired"
ok 'another machine takes over' mount.pagefs "pagefs://$ps_address" "$T/heir" \
    -o "branch=main,takeover,$certificate,local=$T/other,log=$T/other.log"
is "$(stat -c %s "$T/heir/base/1/t1_2")" 0 '... and has the file empty'
ok '... and the first one removes it' wait_for 60 has_files 0
pagefs umount "$T/heir"
pagefs umount "$m" 2>/dev/null
done_testing
