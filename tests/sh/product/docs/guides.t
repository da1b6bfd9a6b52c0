#!/bin/bash
# tier: integration
# long: yes
# before: tests/sh/product/docs/packages.sh
# From a git URL to packages, and from these to all that the guides and the manual pages of
# the servers say: on a fresh Debian that boots with systemd, in a container without a network.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../examples.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/guide_machine.sh"
. "$(dirname "$0")/guide_cluster.sh"
. "$(dirname "$0")/guide_bucket.sh"
need git dh lintian jq python3
machine_begin

# ---- the tarball and the packages ----------------------------------------------------------------

says clone/build 'make deb, in a clone' "$top/tests/sh/product/docs/packages.sh"
test "$code" = 0 || bail 'no packages'
ok '... its tarball has the same bytes' cmp "$top/build/packages/built.tar.gz" "$out"/*.tar.gz
debs=$out/deb
ok '... lintian finds nothing' lintian --allow-root --fail-on error,warning "$debs"/*.deb
is "pagefs $(dpkg-deb -f "$debs"/pagefs_*.deb Version)" "$(pagefs --version)" '... one version'

machine_stock "$debs" postgresql postgresql-client prometheus openssh-server
cluster_guide "$root"

# ---- a machine -----------------------------------------------------------------------------------

guide() { try "docs/guides/$1.md"; }
began() { ask "$1" 'select pg_postmaster_start_time()'; }
both_run() { began 5440 && began 5441 && there 'systemctl is-active pagefs-watch@srv-pg'; }

boot
start=$SECONDS
try docs/guides/install.md 1
diag "six commands: $((SECONDS - start)) s"
is "$(ask 5440 'select timeline_id from pg_control_checkpoint()')" 2 '... the server is restored'
ok '... and systemd has it' there 'systemctl is-active postgresql@15-shop'
ask 5440 'create table kept as select 42'

ask 5432 "alter user postgres password 'x'; create table moved as select 7"
import_guide() { there "set -x; $(examples docs/guides/import.md)" >"$T/imported"; }
ok docs/guides/import.md import_guide || give_up
says '^7./srv/main/data$' '... the cluster has moved, with its port and its TCP access' there \
    "psql postgres://postgres:x@127.0.0.1 -Atc \
        \"select *, current_setting('data_directory') from moved\""
is "$(ask 5450 'table moved')" 7 '... and was exported'
for_boot=$(commands_for_boot <"$T/imported")
like "$for_boot" '/etc/fstab.*systemctl enable' '... it prints what the next boot needs'
ok '... and those commands work' there "set -x; $for_boot" || give_up

for n in 2 3 4; do try docs/guides/install.md "$n"; done
ok '... a restore leaves the server in its unit' there '
    pagefs branch restore -V /srv/pg dev --to dev --restart
    systemctl is-active pagefs-postgres@srv-pg' || give_up
before=$(began 5440)
# shellcheck disable=SC2016 # for the shell there
there 'kill -9 $(sed -n s/^pid=//p volume/lock)'
is "$(began 5440)" "$before" "the mount's process is killed: the server goes on"
read -r worker supervisor < <(there 'pagefs status -jV /srv/pg' |
    jq -r '"\(.pid) \(.supervisor.pid)"')
there "kill -9 $supervisor $worker"
is_back() { both_run && test "$(began 5440)" != "$before"; }
ok '... with its supervisor: mount and servers come back' wait_for 180 is_back || give_up

ask 5432 "alter system set max_slot_wal_keep_size = '1GB'"
quietly ask 5432 'select pg_reload_conf()'
ok 'a follower gets its unit' there '
    PGPASSWORD=x pagefs follow postgresql://postgres@127.0.0.1 /srv/beside
    systemctl enable --now pagefs-follow@srv-beside' || give_up
unit_follows() {
    test "$(there 'systemctl show -P MainPID pagefs-follow@srv-beside')" = \
        "$(there 'cat beside.pagefs/follower' | jq .pid)"
}
ok '... which takes over from the first agent' patiently 180 unit_follows || give_up

power_off
like "$(chroot "$root" tail -n1 /var/log/postgresql/postgresql-15-shop.log)" 'is shut down' \
    'at shutdown, the server ends before its mount'
boot
ok 'at boot, all of it starts' wait_for 180 both_run || give_up
ok '... also the imported cluster' wait_for 180 ask 5432 'table moved' || give_up
is "$(ask 5432 'show data_directory')" /srv/main/data '... on its volume'
ok '... which is watched' wait_for 180 there 'systemctl is-active pagefs-watch@srv-main'
ask 5432 'create table after_boot ()'
ok '... and followed again' \
    patiently 180 there "pagefs psql -V /srv/beside main -Xc 'table after_boot'" || give_up
ok '... until pagefs unfollow' there 'pagefs unfollow /srv/beside' || give_up
ok '... which ends the unit' wait_for 180 there \
    'systemctl is-active pagefs-follow@srv-beside | grep -x inactive'
is "$(ask 5432 'select count(*) from pg_replication_slots')" 0 '... and drops the slot'
quietly there 'pagefs umount /srv/beside
    systemctl disable --now pagefs-follow@srv-beside pagefs-watch@srv-main postgresql@15-main
    rm -r /etc/systemd/system/postgresql@15-main.service.d
    pg_dropcluster --stop 15 main
    systemctl stop srv-main.mount
    sed -i "\, /srv/main ,d" /etc/fstab
    systemctl daemon-reload' || give_up

bucket_under_systemd

guide upgrade
ok '... the servers run' wait_for 180 both_run || give_up
is "$(ask 5440 'table kept')" 42 '... with their data'
guide monitoring
ok '... Prometheus has the mount' wait_for 180 \
    there 'promtool query instant http://127.0.0.1:9090 pagefs_info | grep /srv/pg'

# shellcheck disable=SC2016 # for the shell there
ok 'the units of a safekeeper and a pageserver' there '
    apt-get install -y ./pagefs-*.deb
    printf "id=1\nlisten=127.0.0.1:5454\n" >/etc/pagefs/safekeeper-a.conf
    printf "%s\n" VOLUME=/srv/served LISTEN=127.0.0.1:5455 OPTIONS=safekeepers=127.0.0.1:5454 \
        >/etc/pagefs/pageserver-a.conf
    mkfs.pagefs served
    systemctl start pagefs-safekeeper@a && systemctl start pagefs-pageserver@a' || give_up
ok "... the safekeeper's weight counts beside other services" there '
    systemctl show pagefs-safekeeper@a | grep -x CPUWeight=1000 &&
    systemctl show pagefs-safekeeper@a | grep -x Slice=system.slice'
ok '... serve a mount' wait_for 180 there 'mount -t pagefs pagefs://127.0.0.1:5455 /mnt' || give_up
guide failover
primary() { there 'pagefs ha status /srv/ha' | grep primary; }
ok '... the agent runs the primary' wait_for 180 primary || give_up
ask 5432 'create table kept as select 5'
there 'systemctl kill -s KILL pagefs-ha@srv-ha'
ok '... also after it was killed' wait_for 180 ask 5432 'table kept' || give_up
there 'systemctl stop pagefs-ha@srv-ha'

ask 5440 "alter user postgres password 'x'"
guide team
there 'sed -i s/10min/1s/ /etc/pagefs/on-request-5445.conf'
for turn in first second; do
    outputs "... the $turn connection starts the server" 42 \
        there "psql postgres://postgres:x@127.0.0.1:5445 -Atc 'table kept'"
    ok '... which stops again' wait_for 180 \
        there 'systemctl is-active pagefs-on-request@5445 | grep inactive' || give_up
done
ok 'the links in the packages lead to what is installed' "$top/tests/lint/links.sh" "$root"

# This machine plays all those of the servers' manual pages, at first with only one package.
there 'umount /mnt; systemctl stop pagefs-pageserver@a; systemctl stop pagefs-safekeeper@a'
printf '127.0.0.1%s\n' {1\ sk1,2\ sk2,3\ sk3,4\ ps}.example >>"$root/etc/hosts"
try man/pagefs-safekeeper.8 1
ok 'all packages but the safekeeper can be removed' there 'apt-get purge -y pagefs'
for n in 1 2 3; do
    script=$(examples man/pagefs-safekeeper.8 2 |
        sed -E "s/(id = |safekeeper-)1/\\1$n/g; s/main/sk$n/; s/(\*|127.0.0.1):/sk$n.example:/")
    ok "man/pagefs-safekeeper.8, on sk$n" there "$script" || give_up
done
quietly there 'apt-get install -y ./pagefs_*.deb ./pagefs-pageserver_*.deb'
try man/pagefs-pageserver.8
ok 'the packages can be removed' there 'umount /srv/pgdata; apt-get purge -y "pagefs*"'
machine_end
done_testing
