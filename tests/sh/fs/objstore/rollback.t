#!/bin/bash
# tier: full
# sanitizers: yes
# A bucket goes back in time. What Postgres had committed since is uploaded again. Where that isn't
# safe, both states stay, and each way that pagefs(7) gives for choosing one works.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../postgres.sh"
need_mounts
need_postgres
need jq
m=$T/m port=$(free_port)
options=branch=main,flush_journal=4,journal_upload_interval=1h
bench() { quietly "$PGBIN/pgbench" -p "$port" "$@"; }
digest="select count(*), (select md5(string_agg(abalance::text, ',' order by aid))
    from pgbench_accounts) from pgbench_history"
snapshot() { rm -rf "${T:?}/$2" && cp -al "$T/$1" "$T/$2"; }                    # STORE COPY
restore() { find "$T/$1" -mindepth 1 -delete && cp -al "$T/$2/." "$T/$1"; }     # STORE COPY
mount_as() { mount.pagefs "$s" "$m" -o "$options,local=$T/$1,cache_dir=$T/cache${2-}"; }
# The rows that a machine with an empty disk finds in a store.
rows_in() {
    rm -rf "$T/restored" && quietly pagefs backup restore "$1" "$T/restored" &&
        pagefs psql -V "$T/restored" main -XAtc "$digest"
}

quietly mkfs.pagefs "$s"
on a "$m" -o "$options" || bail 'no mount'
pg_init "$m/data" -N -k --wal-segsize=1 && pg_start "$m/data" "$port" && bench -i && bench -nt 50 &&
    quietly pagefs sync "$m" && snapshot store night || bail 'no database'

# ---- under a running mount -----------------------------------------------------------------------

night=$(sql "$port" "$digest")
bench -nt 100 && sql "$port" 'vacuum full' && quietly pagefs sync "$m"
kill -STOP "${daemon_of[$m]}" # a commit of Postgres would meet a half-restored directory
restore store night
kill -CONT "${daemon_of[$m]}"
bench -nt 10
ok 'a sync succeeds after the store has gone back' pagefs sync "$m"
outputs '... and the store has every commit' "$(sql "$port" "$digest")" rows_in "$s"
ok '... and the log says what happened' grep -q 'has lost what was uploaded after' "$T/a.log"

# ---- between two mounts --------------------------------------------------------------------------

bench -nt 40 && sql "$port" 'vacuum full'
today=$(sql "$port" "$digest")
like "$today" '^200\|' "today's state has 200 commits"
pg_stop "$m/data" && quietly pagefs umount "$m" && restore store night || bail 'no rollback'
says 'WENT BACK' 'status reports a store that has gone back' pagefs status "$T/a"
json '.home | [.went_back, .settled]' '[true,false]' '... also in JSON' pagefs status -j "$T/a"
tells 0 "gone back in time.*still in $T/a" '... and so does recover' \
    pagefs recover --local "$T/a" "$s"
ok 'the next mount succeeds' on a "$m" -o "$options"
outputs '... once the store has every commit again' "$today" rows_in "$s"
json '[.generations[] | select(.held) | .number]' '[1000000]' '... and holds the older state' \
    pagefs backup list --json "$s"
ok '... as it tells the user' grep -q '^mount.pagefs: .*held as generation 1000000' "$T/a.log"
quietly pagefs gc -V "$m"
ok '... which can be restored after a collection' \
    pagefs backup restore --generation 1000000 "$s" "$T/held"
outputs '... with its commits' "$night" pagefs psql -V "$T/held" main -XAtc "$digest"
s=$s/.generations/1000000 on reader "$T/old" -o ro,branch=main
ok '... or mounted' cmp "$T/old/data/PG_VERSION" "$m/data/PG_VERSION"
quietly pagefs umount "$T/old"
ok '... and removed' pagefs backup expire --generation 1000000 "$s"
outputs '... which leaves the volume whole' "$today" rows_in "$s"
ok '... and the mount ends well' pagefs umount "$m"

# ---- another machine has continued from the older state ------------------------------------------

restore store night && on b "$m" -o "$options,takeover" && echo theirs >"$m/note" &&
    quietly pagefs umount "$m" && snapshot store theirs || bail 'no other machine'
fails 32 "gone back in time.*mv $T/a $T/a.kept" 'the first machine refuses to mount' mount_as a
fails 32 'gone back in time' '... even with takeover' mount_as a ,takeover
ok '... and leaves the store alone' cmp "$T/store/root" "$T/theirs/root"
mv "$T/a" "$T/a.kept"
on a "$m" -o "$options" || bail 'no mount'
outputs "with a new directory, it continues with the store's state" theirs cat "$m/note"
fails 1 'gone back to before its journal.*saved as a volume of its own' \
    '... in which layers are not rescued as a branch' pagefs branch rescue -V "$m" "$T/a.kept"
quietly pagefs umount "$m"
mkdir "$T/saved"
ok 'the kept directory is saved as a volume of its own' \
    pagefs backup create "$T/a.kept" "file://$T/saved"
outputs '... with every commit' "$today" rows_in "file://$T/saved"
ok '... or replaces the state in the store' pagefs backup create --force "$T/a.kept" "$s"
outputs '... which then has every commit' "$today" rows_in "$s"
run pagefs backup list --json "$s"
held=$(jq -r '.generations[] | select(.held) | .number' <<<"$out")
quietly pagefs backup restore --generation "$held" "$s" "$T/other"
outputs "... and holds the other machine's state as a generation" theirs \
    pagefs cat -V "$T/other" main:note
ok '... and can be mounted' on a "$m" -o "$options"

# ---- a backup ------------------------------------------------------------------------------------

mkdir "$T/backup"
back_up() { echo "$1" >"$m/note" && pagefs backup create "${@:2}" "$m" "file://$T/backup"; }
quietly back_up monday && snapshot backup monday || bail 'no backup'
json .went_back false 'a backup that continues the last one' back_up tuesday --json
restore backup monday
fails 1 'no longer has generation 2' 'a backup that has gone back is refused' back_up wednesday
json .went_back true '... unless that is accepted' back_up wednesday --json --ignore gone
quietly pagefs backup restore "file://$T/backup" "$T/wednesday"
outputs '... and is whole again' wednesday pagefs cat -V "$T/wednesday" main:note

# ---- a store that has lost the whole volume ------------------------------------------------------

quietly pagefs umount "$m"
s=file://$T/new && mkdir "$T/new" "$T/rescued" && quietly mkfs.pagefs "$s" &&
    on c "$m" -o "$options" && echo only here >"$m/note" &&
    quietly pagefs sync "$m" || bail 'no new volume'
find "$T/new" -mindepth 1 -delete
fails 1 'root' 'a sync fails if the store has gone back to before the volume' pagefs sync "$m"
fails 16 "They stay in $T/c" '... and so does umount' pagefs umount "$m"
quietly pagefs backup create "$T/c" "file://$T/rescued" &&
    quietly pagefs backup restore "file://$T/rescued" "$T/c2"
outputs '... and the directory can be backed up' 'only here' pagefs cat -V "$T/c2" main:note
done_testing
