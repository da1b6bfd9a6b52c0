#!/bin/bash
# tier: full
# A gateway on a follower shares recoveries, and tells its users when their data is old.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_keep_size = 64MB'
metrics=127.0.0.1:$(free_port)
quietly follow -o "metrics=$metrics" "postgresql://app:$secret@127.0.0.1:$port" ||
    bail 'no follower'
fails 1 'already mounted' "a mount's options can't change" follow -o threads=8
quietly pagefs follow --pause "$m" && quietly pagefs umount "$m"
fails 1 'nonsense' "... and wrong ones aren't saved" follow -o nonsense
quietly follow && gateway_start --volume "shop=$m" || bail 'no gateway'
transfer && catches_up
while read -r name; do
    ok "the alerts' $name has a value" \
        grep -E "^$name [0-9]" <(curl -sf --noproxy '*' "http://$metrics/metrics")
done < <(grep -o 'pagefs_follower_[a-z_]*' "$top/packaging/monitoring/alerts.yml")
run pagefs db create fresh
is "$code $err" '0 ' 'a database is created without a warning'
is "$("$PGBIN/psql" "$out" -XAtc "$digest")" "$(sql "$port" "$digest")" "... with production's data"

# copy NAME [OPTION…]: create a database, and print its digest.
copy() { "$PGBIN/psql" "$(pagefs db create "$@")" -XAtc "$digest"; }
parent() { pagefs db list -H | awk -F'\t' -v name="$1" '$1 == name { print $2 }'; }
old=$(sql "$port" "$digest")
copy a --max-age 1h >"$T/a" &
is "$(copy b --max-age 1h)" "$old" 'with --max-age' && wait $!
is "$(parent a)" "$(parent b | grep temp)" '... simultaneous copies share one recovery'
transfer && catches_up
new=$(sql "$port" "$digest")
is "$(copy c --max-age 1h)" "$old" '... and so does a later one'
is "$(copy d --max-age 1s)" "$new" '... unless that is too old for it'
quietly pagefs db reset c
is "$(copy c)" "$new" '... and a reset is current'
fails 1 'max.age' 'an age that is none' pagefs db create e --max-age soon
echo 'work_mem = wrong' >>"$m/data/postgresql.conf"
fails 1 'work_mem' "a source that can't start" pagefs db create e --max-age 1ms
tells 0 'shared recovery.*failed' '... and is reported while the last recovery is used' \
    pagefs db create f --max-age 1h
sed -i '$d' "$m/data/postgresql.conf"
run pagefs db create g --max-age 1ms
is "$code $err" '0 ' '... until one succeeds'
kill_agent && wait_for 60 has_problem "doesn't report"
tells 0 'stopped following production, and is current as of 20' 'old data is reported' \
    pagefs db create stale
tells 0 'stopped following' '... also by a reset' pagefs db reset fresh
quietly pagefs db create h --max-age 1ms && transfer && quietly follow && catches_up
is "$(copy i --max-age 1h)" "$(sql "$port" "$digest")" "a recovery of old data isn't shared later"
gateway_stop
pg_stop "$prod"
done_testing
