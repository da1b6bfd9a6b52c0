#!/bin/bash
# tier: integration
# Debian's Patroni and etcd, with the files in packaging/failover: replicas without a base backup,
# and no loss although replication is asynchronous.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres
need patroni patronictl etcd sudo setpriv

moved=yes
hosts_up a b || bail 'no cluster'
spawn "${mount_in[@]}" etcd --data-dir "$T/etcd" --unsafe-no-fsync \
    --{listen,advertise}-client-urls="http://${net_of[core]}:2379"
mkdir "$T/sudoers" "$T/bin" && cp "$PAGEFS_BIN"/{pagefs,mount.pagefs} "$T/bin/"
echo 'Defaults !fqdn, !syslog' >"$T/sudoers/0"
for host in a b; do
    filled="s/db1/${net_of[$host]}/; s/\(etcd1\|ps1\)/${net_of[core]}/; s,/srv/pg,$T/$host,
        s,/etc/pagefs,$certs,g; s,/usr/bin,$T/bin,; s,/var/.../postgresql,$T/$host.run,
        s,/usr/lib/postgresql/15/bin,$PGBIN,"
    sed "$filled" "$top/packaging/failover/patroni.sudoers" >"$T/sudoers/$host"
    sed "$filled" "$top/packaging/failover/patroni.yml" >"$T/$host.yml"
done

# Each host has mounts of its own, its sudoers among them. host_start HOST [COMMAND BEFORE PATRONI]
host_start() {
    nsenter --net="/run/netns/$nets-$1" "${own_mounts[@]}" sh -c "cd /; mkdir -p /var/lib/pagefs
        mount -t tmpfs tmpfs /var/lib/pagefs; mount --bind $T/sudoers /etc/sudoers.d; ${2-}
        exec setpriv --reuid=postgres --regid=postgres --clear-groups --reset-env \
            patroni $T/$1.yml" </dev/null >>"$T/$1.log" 2>&1 &
    disown
}
ctl() { in_net core env -i PATH="$PATH" patronictl -c "$T/a.yml" "$@"; }
in_line() {
    holds "$1" "count(*) = 1 from pg_stat_replication where state = 'streaming'" &&
        ctl list -f json | jq -e 'map(.State) == ["running", "running"]'
}
leads() { wait_for 240 in_line "$1" || hosts_fail "$1 doesn't lead a standby"; }

host_start a "pagefs ha mount pagefs://$ps_address $T/a -o $certificate"
wait_for 240 holds a 'not pg_is_in_recovery()' || hosts_fail 'no leader'
host_start b && leads a
ok 'a replica is made by pagefs' grep 'replica has been created using pagefs' "$T/b.log"
client_start
client_check 'two members'

ask a 'select pid from pg_stat_replication' | xargs kill -STOP
goes_on
ok 'the standby lacks commits' test "$(missing b)" -gt 0
signal_part KILL a host
client_check "the leader's host is killed"
host_start a && leads b

# It waits for the outcome for 20 s only.
says 'Successfully|status unknown' 'patronictl switchover' \
    ctl switchover --force --leader "${net_of[b]}" --candidate "${net_of[a]}"
leads a
client_check '... the old leader is a replica again'

fails 2 'connection to server' 'a replica that is promoted by hand ends' ask b 'select pg_promote()'
# Patroni is starting the server again. With --force it would miss a start that has only just begun,
# and remove the files under that server. So answer: yes, reinitialize; no, cancel nothing.
reinit() { ctl reinit pagefs "${net_of[b]}" <<<$'y\nn' | grep Success; }
ok '... patronictl reinit replaces it' wait_for 60 reinit
leads a

signal_part KILL a host && signal_part KILL b host
host_start a && host_start b
client_check 'all hosts are killed'
done_testing
