#!/bin/bash
# tier: full
# Followers that releases have stored (tests/released/make/followers.sh) keep their history, and go
# on without a new copy.
. "$(dirname "$0")/../../stored.sh"
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/../../apps/follow/cutover.sh"

# begin RELEASE: its source runs, and has changed while the followers were paused.
begin() {
    unpack "$1" followers
    rm -f "$PGLOGS/$port.log"
    use m
    pg_start "$prod" "$port" log_statement=all log_replication_commands=on || bail 'no source'
    as_app 'update account set money = money + 1; create table unnoticed (id int primary key);
        insert into unnoticed values (1)'
}
# goes_on NAME [PREFIX of its records]
goes_on() {
    ok "$1 goes on" follow
    ok '... and gets what it had missed' equals_source
    not_ok '... without a new copy' \
        grep -qE 'copy \(select .* public.account|BASE_BACKUP' "$PGLOGS/$port.log"
    as_recorded '... and has its history' "${2-}rows" \
        at "main@$(<"$T/expected/${2-}time")" "$stored_rows"
}
leave() { quietly pagefs unfollow "$m" && quietly pagefs umount "$m"; }

begin f3e32df
goes_on 'a logical follower of 0.4'
outputs '... but no publication any more' 0 sql "$port" 'select count(*) from pg_publication'
leave && pg_stop "$prod"

begin 4582538
goes_on 'a logical follower of 0.5'
fails 1 'lacks its changes in public.visit' '... and takes back no half of a transaction' \
    pagefs undo "$(<"$T/expected/xid")" --dry-run
# Up to 0.6, a follower chose the epoch of its XIDs without asking the source.
sql "$port" 'alter role app superuser'
trust_locally
fails 1 'obstacle .definitions.: the order .* public.outbox' \
    '... a cut-over names XIDs that would go backwards' cutover --no-rehearsal
leave && pg_stop "$prod"

for release in 26b27e9 7508505; do
    begin $release
    goes_on "$release: a logical follower"
    ok '... and can take back earlier changes' \
        pagefs undo "$(<"$T/expected/xid")" -t item --counter item.stock --dry-run
    leave
    use standby
    goes_on "$release: a streaming follower" standby_
    leave && pg_stop "$prod"
done
done_testing
