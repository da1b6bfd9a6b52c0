#!/bin/bash
# tier: full
# A streaming follower heals itself beside a source with Postgres' defaults.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'autovacuum = off'
second=$(free_port)
url=postgresql://app:$secret@127.0.0.1:$port,127.0.0.1:$second/postgres
as_root() { echo "host=$PGSOCKETS port=$port user=postgres"; }
sql "$port" 'create table ballast as select gen_random_uuid() from generate_series(1, 100000)'
sql "$port" 'vacuum freeze'
# The source removes all WAL so far.
churn() { for _ in 1 2; do archive_all && sql "$port" checkpoint; done; }
backups() { grep -c 'command: BASE_BACKUP' "$PGLOGS/$port.log"; }
set_source 'log_replication_commands = on'

# The source goes on between the end of the base backup and the start of streaming.
mkdir "$T/slow" && ln -s "$PGBIN"/* "$T/slow" && rm "$T/slow/pg_basebackup"
cat >"$T/slow/pg_basebackup" <<END
#!/bin/sh
"$PGBIN/pg_basebackup" "\$@" && touch "$T/plain/copied" || exit
until test -e "$T/plain/churned"; do sleep 0.1; done
END
chmod 755 "$T/slow" "$T/slow/pg_basebackup"
{ wait_for 120 test -e "$T/plain/copied" && churn; touch "$T/plain/churned"; } &
ok 'a slow first copy' follow --no-auto-resync --pg-bindir "$T/slow" "$url" || bail 'no follower'
ok '... gets the WAL since its start' catches_up
ok '... and then keeps none of it' test ! -e "$m.follow/wal"

tells 4 'not compared: public.ballast.*may not read' "--verify says what it can't read" \
    follow --verify
under_load says 'equal: the schema, and 4 tables' '... and compares a busy source at one position' \
    follow --verify "$(as_root)"

quietly pagefs follow --pause "$m" && transfer && churn
fails 1 'is lost.*--resync' 'with --no-auto-resync, lost WAL is a problem' follow
ok '... which the archive solves' follow --restore-command "cp $T/archive/%f %p"
catches_up && moments_are_exact
is "$(backups)" 1 '... without another base backup'

file=$m/data/$(sql "$port" "select pg_relation_filepath('ballast')")
inode=$(stat -c %i "$file") past=$(at "main@${moments[0]}" "$digest")
quietly pagefs snapshot create old && quietly pagefs follow --pause "$m"
quietly pagefs umount "$m"
transfer && churn
ok 'after a reboot, it takes a base backup by itself' follow --auto-resync --restore-command ''
ok '... at a limited rate' grep -q 'BASE_BACKUP.*MAX_RATE 51200' "$PGLOGS/$port.log"
ok '... and equals its source' equals_source
is "$(stat -c %i "$file")" "$inode" '... in the same files'
says "meta [^/]* 0 +data/base/[0-9]+/${file##*/} " '... with no equal page written' \
    pagefs diff old main
is "$(at "main@${moments[0]}" "$digest")" "$past" '... while history stays'
fails 1 'arrived only up to' '... and a time in the gap is refused' has_arrived "${moments[1]}"
quietly pagefs follow --pause "$m"
# delay_copy SECONDS: from now until the agent may copy again.
delay_copy() {
    jq ".resync_ns = 0 | .resync_delay_ns = 0" "$m.follow/settings" |
        sed "s/\"resync_ns\": 0/\"resync_ns\": $(($(date +%s) + $1))000000000/" >"$T/settings"
    cp "$T/settings" "$m.follow/settings"
}
ok '... and the next one has to wait' jq -e '.resync_delay_ns >= 6e10' "$m.follow/settings"

# ---- a failover to a host with less WAL ----------------------------------------------------------

set_source "wal_keep_size = '64MB'"
as_postgres "$PGBIN/pg_basebackup" -p "$port" -D "$T/plain/second" -c fast -NR || bail 'no standby'
delay_copy 3600 && quietly follow
sql "$port" 'delete from item where id > 5' && catches_up
lost=$(now) && catches_up
pg_stop "$prod" immediate
prod=$T/plain/second port=$second
pg_start "$prod" "$port" && quietly sql "$port" 'select pg_promote()' && transfer
ok 'a failover that loses commits is noticed' wait_for 120 has_problem 'failed over.*next automatic'
quietly pagefs follow --pause "$m" && delay_copy 0 && quietly follow
ok '... and the follower goes back' equals_source
is "$(backups)" 0 '... in its own history'
is "$(at "main@$lost" 'select count(*) from item')" 5 '... which keeps the lost commits'

# ---- the source goes back in time ----------------------------------------------------------------

pg_stop "$prod" && cp -a "$prod" "$T/plain/snapshot" && pg_start "$prod" "$port"
transfer && churn && catches_up
pg_stop "$prod" && pg_start "$T/plain/snapshot" "$port" archive_mode=off
ok 'a source that has gone back in time is a problem' \
    wait_for 120 has_problem 'gone back in time, and'
ok '... until the user asks for a new copy' follow --resync
ok '... which equals it' equals_source
quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
ok 'the volume is clean' pagefs check "$m.pagefs"
pg_stop "$T/plain/snapshot"
done_testing
