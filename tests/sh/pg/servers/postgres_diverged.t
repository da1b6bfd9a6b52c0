#!/bin/bash
# tier: full
# A branch takes its original's place after both have written WAL, and equally much, so that the
# links between records don't tell the two apart. Standbys and backups of the original refuse.
. "$(dirname "$0")/../../lib.sh"
need_postgres

export PAGEFS_VOLUME=$T/v
m=$T/m pg=$T/m/branches/main/pg port=$(free_port) other=$(free_port)
mkvol "$T/v" && mount_vol "$T/v" "$m" && pg_init "$pg" -N -k --wal-segsize=1 || bail 'no cluster'
install -d -o postgres "$T/archive" "$T/b"
cat >>"$pg/postgresql.conf" <<END
archive_mode = on
archive_command = 'test ! -f $T/archive/%f && cp %p $T/archive/%f'
restore_command = 'cp $T/archive/%f %p'
full_page_writes = on
wal_keep_size = 64MB
autovacuum = off
END
summarizes=$(($(<"$pg/PG_VERSION") >= 17))
((!summarizes)) || echo 'summarize_wal = on' >>"$pg/postgresql.conf"

tool() { as_postgres "$PGBIN/$1" "${@:2}"; }
backup() { tool pg_basebackup -p "$port" -D "$T/b/$1" -c fast -N "${@:2}"; }
write() { sql "$1" "insert into t values ('$2')" && quietly sql "$1" 'select pg_switch_wal()'; }
has() { test "$(sql "$1" 'table t' | xargs)" = "$2"; }
on_branch() {
    quietly pagefs branch create "$1" && pg_start "$m/branches/$1/pg" "$other" archive_mode=off &&
        write "$other" "$1" && quietly pagefs snapshot create "in-$1" --of "$1" &&
        pg_stop "$m/branches/$1/pg"
}
forks_at() { awk '/^[0-9]/ { at = $2 } END { print at }' "$pg/pg_wal/0000000$1.history"; }

pg_start "$pg" "$port" && sql "$port" 'create table t (x text)' && backup standby -R &&
    backup old && pg_stop "$pg" && on_branch kept || bail 'no branch'
pg_start "$pg" "$port" && pg_start "$T/b/standby" "$other" archive_mode=off && write "$port" lost &&
    wait_for 60 has "$other" lost && pg_stop "$pg" || bail 'no standby'
pg_stop "$T/b/standby"

echo signed >"$pg/../contract"
fails 1 'has commits that the branch lacks.*such as contract.*--ignore commits,files' \
    "a promotion doesn't drop the parent's later work" pagefs branch promote kept
fails 1 'with --ignore files$' '... of either kind' pagefs branch promote kept --ignore commits
ok 'a branch that has diverged is promoted' pagefs branch promote kept --ignore commits,files
ok '... and its server starts' pg_start "$pg" "$port"
write "$port" later && sql "$port" checkpoint
ok '... and archives' wait_for 60 test -e "$T/archive/00000002.history"
fails 1 'diverged at WAL location 0/1 ' 'pg_rewind refuses a standby of the original' \
    tool pg_rewind -N -D "$T/b/standby" --source-server "port=$port"
as_postgres touch "$T/b/old/recovery.signal"
fails 1 'timeline 2 is not a child|could not locate required checkpoint' 'an older backup refuses' \
    tool postgres -D "$T/b/old" -p "$other" -c archive_mode=off -k "$T/b"
pg_start "$T/b/old" "$other" archive_mode=off recovery_target_timeline=1
ok "... but recovers the original's history when asked" wait_for 60 has "$other" lost
pg_stop "$T/b/old"
json '[.transactions[].tables[]? | select(.inserted > 0)] | length' 2 \
    'pg log reads across the promotion' pagefs pg log --table t --json

backup new -R || bail 'no backup'
segment=$(sql "$port" 'create table u (); select pg_walfile_name(pg_switch_wal() - 1)' | tail -n1)
ok 'archiving continues after a new backup' wait_for 60 test -e "$T/archive/${segment:?}"
if ((summarizes)); then
    fails 1 'summaries|manifest' 'an incremental backup refuses an older base' \
        backup mixed -i "$T/b/old/backup_manifest"
    ok '... and takes a new one' backup incremental -i "$T/b/new/backup_manifest"
fi
pg_start "$T/b/new" "$other" archive_mode=off restore_command=
ok 'a new standby follows' wait_for 60 has "$other" 'kept later'
pg_stop "$T/b/new"
pg_stop "$pg"

on_branch green && quietly pagefs branch promote green && pg_start "$pg" "$port" ||
    bail 'no promotion'
pg_start "$T/b/new" "$other" archive_mode=off restore_command= && write "$port" last
ok '... also a branch whose original has been stopped since the fork' \
    wait_for 60 has "$other" 'kept later green last'
pg_stop "$T/b/new"
pg_stop "$pg"

quietly pagefs branch restore main --to in-green
like "$(forks_at 4)" '^0/[0-9A-F]{6}' 'a restore continues the history'
quietly pagefs branch restore main --to in-kept
is "$(forks_at 5)" 0/1 '... unless it goes back into the WAL that had diverged'
ok '... and that server starts, too' pg_start "$pg" "$port"

sql "$port" 'create unlogged table cache as select 1 n' && quietly pagefs branch create running &&
    sql "$port" 'analyze t' && pg_stop "$pg"
fails 1 'rows in unlogged tables.*with --ignore unlogged$' \
    "a promotion doesn't empty unlogged tables, and ANALYZE is no obstacle" \
    pagefs branch promote running
quietly pagefs branch create stopped
ok '... a branch of the stopped server has their rows' pagefs branch promote stopped
quietly pagefs branch create earlier && pg_start "$pg" "$port" &&
    sql "$port" 'update cache set n = 2' && pg_stop "$pg"
fails 1 'ignore .*unlogged' '... but not their later changes' pagefs branch promote earlier
umount_vol "$m"
done_testing
