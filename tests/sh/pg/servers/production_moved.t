#!/bin/bash
# tier: full
# before: tests/fetch-postgres.sh 17
# Debian's pg_upgradecluster moves a database off the volume, and pagefs says so.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need_namespace
need jq pg_upgradecluster

# Debian's tools get both versions, and directories of their own.
new=$(unpacked_postgres 17)
test -x "$new/postgres" || skip_all 'needs tests/fetch-postgres.sh 17'
old=$(basename "$(dirname "$(newest_debians)")")
test "$old" -lt 17 || skip_all 'needs an installed Postgres before 17'
for dir in /usr/lib/postgresql /usr/share/postgresql; do
    mount -t overlay -o "lowerdir=$new/../../../../..$dir:$dir" overlay $dir || bail "no $dir"
done
for dir in /etc /var/lib /var/log /run; do hide $dir/postgresql 1777 || bail "no $dir"; done
export PG_CLUSTER_CONF_ROOT=/etc/postgresql # which keeps them away from systemd
export PAGEFS_VOLUME=$T/v LC_ALL=C
m=$T/m
cd "$T" || bail 'no directory'
problems() { pagefs status --json | jq -c '[.problems[].kind]'; }
is_reported() { test "$(problems)" = '["production"]'; }
start() { quietly pg_ctlcluster "$old" shop start && adopt "$(head -n1 "$m/data/postmaster.pid")"; }
create() { quietly pg_createcluster -p "$(free_port)" -o listen_addresses= "$@" -- -N; }

mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main && create "$old" shop -d "$m/data" &&
    create 17 shop || bail 'no clusters'
is "$(problems)" '[]' 'a newer cluster of the same name is no problem'
quietly pg_dropcluster 17 shop && start
ok 'pg_upgradecluster' pg_upgradecluster -v 17 --no-start "$old" shop
says 'PROBLEM .*left the volume .*17/shop in /var/lib/postgresql/17/shop' \
    '... shows in the status of a mount that is not monitored' pagefs status
start
prints 4 'left the volume' '... even if the old cluster runs again' pagefs pg production
says 'accepts commits' '... unless that is meant' pagefs pg production --set
is "$(problems)" '[]' '... which ends the problem'

quietly pg_dropcluster 17 shop
ok 'an upgrade under another name' pg_upgradecluster -v 17 --no-start --rename new "$old" shop
quietly pg_dropcluster "$old" shop
prints 4 'is down' '... which has inherited "manual", and is stopped' pagefs pg production
quietly pg_ctlcluster 17 new start && adopt "$(head -n1 /var/lib/postgresql/17/new/postmaster.pid)"
prints 4 'left the volume .*17/new' '... is found by the recorded port' pagefs pg production
ok '... and the mount reports it' wait_for 30 is_reported
quietly pg_ctlcluster 17 new stop
umount_vol "$m"
done_testing
