#!/bin/bash
# tier: full
# After pg_upgrade on the source, the command that status advises works as it is printed.
. "$(dirname "$0")/../../lib.sh"
choose_postgres_since 17
older=$(unpacked_postgres 15)
test -x "$older/postgres" || skip_all 'needs tests/fetch-postgres.sh 15'
. "$(dirname "$0")/../../follow.sh"
newer=$PGBIN

settings=('wal_level = logical' 'max_slot_wal_keep_size = 200MB' 'autovacuum = off')
PGBIN=$older PGMAJOR=15 production "${settings[@]}"
sql "$port" 'alter role app superuser'
url=postgresql://app:$secret@127.0.0.1:$port/postgres
PGBIN=$older quietly follow --logical --event-trigger "$url" || bail 'no follower'
use streaming
PGBIN=$older quietly follow "$url" || bail 'no follower'
use forgotten
PGBIN=$older quietly follow --logical --event-trigger "$url" || bail 'no follower'
quietly pagefs follow --pause "$m"

PGBIN=$older pg_stop "$prod"
checksums=()
! pg_since 18 || checksums=(--no-data-checksums)
pg_init "$T/plain/new" -N --wal-segsize=1 "${checksums[@]}"
upgrade() { as_postgres env -C "$T/plain" "$newer/pg_upgrade" -N -b "$older" -B "$newer" "$@"; }
quietly upgrade -d "$prod" -D "$T/plain/new" -p "$(free_port)" -P "$(free_port)" ||
    bail 'no upgrade'
cp "$prod/pg_hba.conf" "$T/plain/new" && prod=$T/plain/new
printf '%s\n' >>"$prod/postgresql.conf" "listen_addresses = '127.0.0.1'" 'fsync = off' \
    "${settings[@]}"
pg_start "$prod" "$port" && sql "$port" 'update item set price = 7'

for name in m streaming; do
    use "$name"
    ok "$name: status names the upgrade" wait_for 120 has_problem "cluster, of Postgres $PGMAJOR"
    ok '... and its advice works' eval "$(has_problem . | sed 's/.*catch up with: //')"
    adopt "$(agent)"
    sql "$port" 'update item set price = price + 1' && catches_up
    is "$(at main 'select sum(price) from item')" "$(sql "$port" 'select sum(price) from item')" \
        '... and it follows again'
    quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
done

use forgotten
fails 1 '--force.*different cluster' "unfollow doesn't take it for the old cluster" \
    pagefs unfollow "$m"
quietly pagefs unfollow --force "$m" && quietly pagefs umount "$m"
outputs '... but with --force it removes the event triggers' '' traces
pg_stop "$prod"
done_testing
