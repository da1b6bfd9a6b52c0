#!/bin/bash
# tier: full
# A point has every transaction that committed up to it, and none that committed later. Random
# points of a run with 8 clients are compared with the order of commits that pg_waldump finds in the
# archive. Postgres is started on a few of them; in `make soak` on all of 1,000.
#
#     POINTS=40 STARTS=2   how many are checked, and on how many of these Postgres is started
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_postgres
need jq perl pagefs-safekeeper pagefs-pageserver

choose_seed
points=${POINTS:-$((${SOAK:-0} ? 1000 : 40))} starts=${STARTS:-$((${SOAK:-0} ? 1000 : 2))}
V=$T/embedded m=$T/m port=$(free_port)
main=$m/branches/main/pg archive=$T/archive
export PAGEFS_VOLUME=$V

q() { sql "$port" "$1"; }
branch() { pagefs branch create c --from "$1"; }
at() { pagefs psql "$1" -XAtc "$2"; }
clock="select to_char(clock_timestamp() at time zone 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS.US\"Z\"')"
archived() { test -e "$archive/$1" && test -e "$main/pg_wal/archive_status/$1.done"; }

# last_commit POINT: the transaction of the last record that ends one, in the WAL of that state.
last_commit() {
    local data=${2-$m/snapshots/$1/pg} redo timeline
    read -r redo timeline < <(LC_ALL=C "$PGBIN/pg_controldata" "$data" |
        awk '/REDO location|checkpoint.s TimeLineID/ { printf "%s ", $NF } END { print "" }')
    "$PAGEFS_TEST_TOOLS/pgwalwalk" "$data" "$timeline" "$redo" |
        awk '$4 == "Transaction" { xid = $3 } END { print xid }'
}

mkvol "$V" && mount_vol "$V" "$m" -o supervise || bail 'no mount'
install -d -o postgres "$archive"
pg_init "$main" --no-sync --wal-segsize=1 || bail 'no cluster'
# Transactions have an epoch, and segments are recycled within the run.
as_postgres "$PGBIN/pg_resetwal" -e 3 "$main" >"$T/.out"
printf '%s\n' >>"$main/postgresql.conf" 'shared_buffers = 1MB' 'wal_recycle = on' \
    'min_wal_size = 2MB' 'max_wal_size = 2MB' 'wal_keep_size = 1MB' 'autovacuum = off' \
    'max_prepared_transactions = 2'
pg_start "$main" "$port" archive_mode=on "archive_command='cp %p $archive'" || bail 'no server'

# ---- random points -------------------------------------------------------------------------------

q 'create table account as select n, 0 balance from generate_series(1, 2000) n;
   create index on account (n); create table log (xid bigint, pad text)'
cat >"$T/script" <<'END'
\set n random(1, 2000)
\set waits random(0, 3)
begin;
select set_config('synchronous_commit', (:waits > 0)::text, true);
update account set balance = balance + 1 where n = :n;
insert into log values (txid_current() % (1::bigint << 32), repeat('x', 1900));
commit;
END
from=$(q 'select pg_current_wal_insert_lsn()')
ok '8 clients commit' quietly "$PGBIN/pgbench" -n -p "$port" -c 8 -f "$T/script" \
    -t $((points > 200 ? 1000 : 250))
to=$(q 'select pg_current_wal_insert_lsn()')
wait_for 120 archived "$(q 'select pg_walfile_name(pg_switch_wal())')" || bail 'no archive'
q checkpoint
TZ=UTC "$PGBIN/pg_waldump" -p "$archive" -s "$from" -e "$to" -r Transaction |
    sed -En 's/.*tx: *([0-9]+), lsn: ([^,]+),.*COMMIT ([^ ]+) ([^ ]+).*/\1 \2 \3T\4Z/p' \
        >"$T/commits"

# Lines of: a point; the last commit that it has, and its LSN; how many it has; their sum.
awk -v seed=$((seed % 1000000007)) -v points="$points" '
    { xid[NR] = $1; lsn[NR] = $2; time[NR] = $3; sum[NR] = sum[NR - 1] + $1 }
    END {
        srand(seed)
        for (i = 0; i < points; i++) {
            k = 20 + int(rand() * (NR - 40))
            if (i % 4 == 0) point = sprintf("xid:%.0f", xid[k] + i % 8 / 4 * 3 * 2 ^ 32)
            if (i % 4 == 1) point = "before-xid:" xid[k + 1]
            if (i % 4 == 2) { point = "pg:" lsn[k + 1]; sub("/", "-", point) }
            if (i % 4 == 3) { point = time[k]; for (k = 0; k < NR && time[k + 1] <= point;) k++ }
            printf "main@%s %s %s %d %.0f\n", point, xid[k], lsn[k], k, sum[k]
        }
    }' "$T/commits" >"$T/points"
tables=$(q "select pg_relation_filepath('account'), pg_relation_filepath('account_n_idx')")

# ends_right DATA XID LSN: that commit is the last in the WAL, and no page is ahead of the WAL.
ends_right() {
    "$PAGEFS_TEST_TOOLS/pgwalwalk" "$1" 1 "$3" | perl -e '
        my ($xid, @files) = @ARGV;
        my ($end, @commits);
        while (<STDIN>) {
            my ($high, $low, $length, $of, $manager) = split /[\/ \n]/;
            $end = (hex($high) << 32) + hex($low) + $length + 48; # with a header, and aligned
            push @commits, $of if $manager eq "Transaction";
        }
        "@commits" eq $xid or die "from $xid on, it has the commits @commits\n";
        for my $file (@files) {
            open my $f, "<", $file or die "$file: $!\n";
            while (read $f, my $page, 8192) {
                my ($high, $low) = unpack "LL", $page;
                ($high << 32) + $low <= $end or die "$file is ahead of the WAL\n";
            }
        }' "$2" "$1/${tables%|*}" "$1/${tables#*|}"
}
rows='select count(*), sum(xid), (select sum(balance) from account) from log'
checked=0 wrong=0
while read -r point xid lsn count sum <&3; do
    if ! ends_right "$m/snapshots/$point/pg" "$xid" "$lsn" 2>"$T/why"; then
        diag "$point: $(<"$T/why")"
        wrong=$((wrong + 1))
    elif ((checked < starts)) && test "$(at "$point" "$rows" 2>"$T/why")" != "$count|$sum|$count"
    then
        diag "$point: Postgres hasn't its $count transactions: $(<"$T/why")"
        wrong=$((wrong + 1))
    fi
    checked=$((checked + 1))
done 3<"$T/points"
# feature: commits
is "$wrong of $checked" "0 of $points" 'random points have the commits up to them, and no others'

# ---- all that takes a point ----------------------------------------------------------------------

# marked PORT: three transactions in one write, with points between them. Sets the variables.
marked() {
    local commit='insert into t values (1) returning txid_current()'
    read -r -d '' one time lsn _ two three < <(
        sql "$1" 'set synchronous_commit = on; insert into t values (3) returning txid_current()' \
            -c 'create table t (n int)' -c 'set synchronous_commit = off' -c "$commit" -c "$clock" \
            -c 'select pg_current_wal_insert_lsn()' \
            -c "select pg_create_restore_point('it''s a/b@c:d')" -c "$commit"
    )
    low=$((one % (1 << 32)))
}
q "select pg_create_restore_point('it''s a/b@c:d')" >"$T/.out"
marked "$port"
q 'drop table t'
is "$(last_commit "main@$time") $(last_commit "main@pg:${lsn/\//-}")" "$low $low" \
    'a time and an LSN have a commit that was written later'
# feature: restore points
outputs 'a restore point is the latest of its name' 1 \
    at "main@restore-point:it's a/b@c:d" 'select count(*) from t'
pagefs snapshot create s --of "main@xid:$one" >"$T/.out"
is "$(last_commit s)" "$low" 'a snapshot is exact'
pagefs branch create a --from s >"$T/.out" && pagefs branch create b --from a >"$T/.out"
is "$(last_commit - "$m/branches/b/pg") $(last_commit - "$m/branches/a/pg")" "$low $low" \
    '... and so are a branch of it, and one of that before it was opened'
fails 1 'no commit of transaction' '... whose history has nothing later' \
    branch "a@xid:$two"
segment=pg/pg_wal/$(q "select pg_walfile_name('$lsn')")
ok 'pagefs cat shows the cut' cmp "$m/snapshots/main@$time/$segment" \
    <(pagefs cat "main@$time:$segment")
exec 4<"$m/snapshots/main@xid:$one/$segment"
ok 'the mount restarts' quietly pagefs restart "$m"
ok '... and an open file stays as it was' cmp - "$m/branches/a/$segment" <&4
exec 4<&-

# ---- kinds of transactions -----------------------------------------------------------------------

q 'create table t (n int)'
prepared=$(q "begin; create table p (); drop table t; select txid_current();
    prepare transaction 'p'")
fails 1 'still running or prepared' 'a prepared transaction is no point' \
    branch "main@xid:$prepared"
q "commit prepared 'p'"
ok '... until it commits' quietly pagefs snapshot create p --of "main@xid:$prepared"
parent=$(q 'do $$ begin for i in 1..2200 loop
    begin insert into p default values; exception when others then null; end; end loop; end $$;
    select txid_current()')
aborted=$(q 'begin; insert into p default values; select txid_current(); rollback')
q 'insert into p default values'
is "$(last_commit "main@xid:$((parent + 2000))")" $((parent % (1 << 32))) \
    'a subtransaction commits with its parent'
q 'create database d' && q checkpoint
files=$(sql "$port" "select 'base/' || oid from pg_database where datname = 'd'")
before=$(sql "$port" 'drop database d' -c 'insert into p default values' -c "$clock")
ok 'a time before DROP DATABASE has its files' test -e "$m/snapshots/main@$before/pg/$files/1259"
dropper=$(($(q 'select txid_current()') - 1))
q checkpoint
outputs '... and the point before it has the database' d \
    pagefs psql "main@before-xid:$dropper" -XAt -d d -c 'select current_database()'
fails 1 'was rolled back' 'one that was rolled back' branch "main@xid:$aborted"
fails 1 "hasn't begun" 'one that is yet to come' branch "main@xid:$((aborted + 1000))"
fails 1 'not the number of a transaction' 'no number' branch main@xid:-1
fails 1 'no restore point' 'an unknown name' branch main@restore-point:none
fails 1 'no Postgres WAL up to' 'an LSN that is yet to come' branch main@pg:FF/0

# ---- going back, and other clusters --------------------------------------------------------------

pg_stop "$main"
ok 'a restore' quietly pagefs branch restore main --to "main@before-xid:$three"
pg_start "$main" "$port" || bail 'no server'
is "$(q 'select count(*) from t')" 2 '... is exact'
later=$(q 'insert into t values (4) returning txid_current()')
q 'drop table t'
pg_stop "$main"
outputs 'the new timeline has points' 3 at "main@xid:$later" 'select count(*) from t'
is "$(last_commit "main@xid:$one")" "$low" '... and the old one keeps its own'
mkdir -p "$m/branches/main/other/global" && touch "$m/branches/main/other/postmaster.pid"
head -c 8192 /dev/zero | tr '\0' x >"$m/branches/main/other/global/pg_control"
ok 'a directory that is no cluster does no harm' quietly pagefs ls "main@xid:$one"
mv "$main" "$m/branches/main/moved"
ok 'a cluster may be named' \
    quietly pagefs snapshot create named --of "main@/moved:xid:$one"

# ---- a served volume -----------------------------------------------------------------------------

ok 'a served volume' served_up && elsewhere m1 || bail 'no mount'
cp -a "$m/branches/main/moved" "$T/m1/branches/main/pg"
rm -r "$m/branches/main/moved"
is "$(last_commit "main@xid:$one")" "$low" 'a cluster that was removed keeps its points'
quietly pagefs umount "$m"
ok 'the first volume is clean' quietly pagefs check "$V"
ok '... and has them without a mount' quietly pagefs branch create offline --from "main@xid:$one"
m=$T/m1 PAGEFS_VOLUME=$T/m1
pg_start "$m/branches/main/pg" "$port" max_wal_size=1GB || bail 'no server'
fails 1 'older than' 'what was committed before a cluster was copied in is no point' \
    branch "main@xid:$one"
tells 0 'only approximate' '... and its LSNs say that they are not exact' \
    pagefs branch create copied --from "main@pg:$lsn"
marked "$port"
pg_stop "$m/branches/main/pg"
sleep 0.2 # times are told apart by marks, one every 100 ms, and the stop may have been faster
touch "$m/branches/main/later" && sync "$m/branches/main/later"
stopped=$(date -u +%FT%T.%NZ)
pagefs branch create a --from "main@$time" >"$T/.out"
is "$(last_commit "main@before-xid:$two") $(last_commit - "$m/branches/a/pg")" "$low $low" \
    'a state is exact there, and a branch that is only read'
pg_start "$m/branches/a/pg" "$port" || bail 'no server'
is "$(q 'select count(*) from t')" 1 '... and when it is written'
pg_stop "$m/branches/a/pg"
is "$(last_commit "a@$time")" "$low" 'a branch has the time that it was made from'
fails 1 'from an older state' '... but not what its parent did after that' branch "a@$stopped"

done_testing
