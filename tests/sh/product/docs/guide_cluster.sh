# shellcheck shell=bash
# docs/guides/cluster.md, on hosts that boot with systemd. Each has a network of its own, and its
# files are an overlay of one Debian. Sourced by guides.t, behind quorum.sh and guide_machine.sh.
#
#     cluster_guide ROOT    ROOT has the packages in /srv, and what they need in the cache of apt

machines=$T/machines
declare -A init_of

# overlay NAME LOWER: a root in $machines/NAME, which keeps its changes in NAME.own.
overlay() {
    local at=$machines/$1
    mkdir "$at"{,.own,.work} &&
        mount -t overlay -o "lowerdir=$2,upperdir=$at.own,workdir=$at.work" overlay "$at"
}

# What takes long to install is installed once for all. None of it is pagefs.
make_common() {
    overlay common "$1" || return
    # shellcheck disable=SC2016 # for the shell there
    quietly chroot "$machines/common" env DEBIAN_FRONTEND=noninteractive sh -ec '
        apt-get satisfy -y "$(dpkg-deb -f /srv/pagefs_*.deb Depends), postgresql, openssh-server"
        ssh-keygen -qt ed25519 -N "" -f ~root/.ssh/id_ed25519
        cp ~root/.ssh/id_ed25519.pub ~root/.ssh/authorized_keys
        echo "db? $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >~root/.ssh/known_hosts
        echo "KexAlgorithms curve25519-sha256" >~root/.ssh/config' && umount "$machines/common"
}

# As on Debian, a machine's own name leads to loopback.
make_machine() {
    local name
    overlay "$1" "$machines/common.own:$2" || return
    echo "$1" >"$machines/$1/etc/hostname"
    {
        printf '%s\n' '127.0.0.1 localhost' "127.0.1.1 $1" "${net_of[desk]} s3.example"
        for name in db1 db2 db3; do test $name = "$1" || echo "${net_of[$name]} $name"; done
    } >"$machines/$1/etc/hosts"
    : >"$machines/$1/etc/resolv.conf"
}

contain() { # NAME OPTION…
    enter_cgroup "$nets-$1"
    exec "${own_mounts[@]}" systemd-nspawn -qD "$machines/$1" -M "$nets-$1" --register=no \
        --network-namespace-path="/run/netns/$nets-$1" --keep-unit --link-journal=no \
        --timezone=off --resolv-conf=off "${@:2}"
}

at_desk() {
    (contain desk --pipe -E DEBIAN_FRONTEND=noninteractive bash -ec "cd /srv; $1") </dev/null
}
on_host() { nsenter -at "${init_of[$1]}" env -i PATH=/usr/sbin:/usr/bin sh -ec "$2" </dev/null; }
has_booted() {
    init_of[$1]=$(pgrep -xP "$2" systemd) &&
        [[ $(on_host "$1" 'systemctl is-system-running') =~ running|degraded ]]
}
boot_hosts() {
    local host
    declare -A nspawn
    for host; do
        spawn contain "$host" --boot --console=passive --bind=/dev/fuse \
            --capability=CAP_NET_ADMIN
        nspawn[$host]=$!
    done
    for host; do
        wait_for 180 has_booted "$host" "${nspawn[$host]}" && adopt "${init_of[$host]}" ||
            bail "no boot: $(<"$T/spawn.${nspawn[$host]}.log")"
    done
}

cluster_fails() {
    local host
    for host in "${!init_of[@]}"; do
        diag "$(on_host "$host" "journalctl -n30 -u 'pagefs*'" 2>&1)"
    done
    bail 'see above'
}
patiently() { # SECONDS COMMAND…: for commands that cost too much to be repeated at once
    local end=$((SECONDS + $1))
    until "${@:2}" >"$T/.patient" 2>&1; do
        test $SECONDS -le $end || { cat "$T/.patient" && return 1; }
        sleep 1
    done
}
try_block() {
    ok "docs/guides/cluster.md: $2" at_desk \
        "timeout 150 bash -exc $(printf %q "$(examples docs/guides/cluster.md "$1")")" ||
        cluster_fails
}
sql() {
    at_desk "export PGSERVICEFILE=pagefs-cluster/pg_service.conf
        timeout 100 psql service=shop -XAtqc \"$1\""
}
# has_standbys N: sets $primary_host
has_standbys() {
    local host n=0
    primary_host=
    for host in "${!init_of[@]}"; do
        case $(on_host "$host" 'pagefs ha status /srv/shop') in
        *': primary'*) primary_host=$host ;;
        *'standby, streaming'*) n=$((n + 1)) ;;
        esac
    done
    test -n "$primary_host" && test "$n" = "$1"
}
services() { on_host db1 "systemctl show -p MainPID 'pagefs-*'"; }
server_serial() {
    at_desk "openssl s_client -starttls postgres -connect $primary_host:5440 2>&1 |
        openssl x509 -noout -serial"
}
has_other_serial() { test "$(server_serial)" != "$1"; }

cluster_guide() {
    local name lost before serial
    networks_up desk db1 db2 db3 || skip_all 'needs network namespaces'
    mkdir "$machines" && mount -t tmpfs tmpfs "$machines" && make_common "$1" || bail 'no machines'
    for name in desk db1 db2 db3; do
        make_machine $name "$1" || bail 'no machines'
        remove_cgroup_at_end "$nets-$name"
    done
    spawn nsenter --net="/run/netns/$nets-desk" \
        python3 "$top/tests/tools/fakes3.py" 9000 "${net_of[desk]}" KEY
    boot_hosts db1 db2 db3

    ok 'the cluster takes at most ten commands' \
        test "$(examples docs/guides/cluster.md 1 | sed 's/; do /\t/; s/; done$//' |
            sed -E 's/;|&&|\|/\n/g' | wc -l)" -le 10
    try_block 1 'from packages to Postgres'
    ok '... with two standbys' patiently 180 has_standbys 2 || cluster_fails
    is "$(sql "create table kept as select 1 n; select distinct usename, ssl
        from pg_stat_replication join pg_stat_ssl using (pid)")" 'pagefs_replicator|t' \
        '... which have a role of their own, and TLS'
    try_block 2 'commands without options'
    says 'VOLUME.*shop +open' '... the status of all volumes' on_host db3 'pagefs cluster status'
    says shop '... from the desk' \
        at_desk 'PAGEFS_CLIENT_CONF=pagefs-cluster/client.conf pagefs volume list'
    ok '... and a mount' on_host db3 'mount --mkdir -t pagefs -o ro,branch=dev \
        pagefs://db1/shop /mnt/dev && test -e /mnt/dev/data/PG_VERSION && umount /mnt/dev'

    before=$(services) serial=$(server_serial)
    quietly at_desk 'pagefs cluster init --gateway db3'
    try_block 3 'renewing certificates'
    is "$(services)" "$before" '... restarts nothing'
    ok '... and Postgres has its new one' patiently 60 has_other_serial "$serial"

    # shellcheck disable=SC2016 # for the shell there
    outputs 'a gateway that was added gives a database' 1 at_desk '
        export PAGEFS_URL=https://db3:8433/shop PAGEFS_CA=pagefs-cluster/ca.pem
        export PAGEFS_TOKEN=$(ssh db3 cat /var/lib/pagefs/gateway/first-token)
        psql "$(pagefs db create first)" -XAtc "select 1"'

    # The worst host to lose has the primary, the volume's pageserver, and a safekeeper.
    lost=$(on_host db1 'pagefs cluster status -j' | jq -r '.volumes[0].pageserver | split(":")[0]')
    patiently 180 on_host "$lost" 'pagefs ha switch-over --here /srv/shop' &&
        patiently 180 has_standbys 2 && sql 'insert into kept values (2)' || cluster_fails
    lost=$primary_host
    cut_off "$lost" && end_process KILL "${init_of[$lost]}"
    unset "init_of[$lost]"
    ok "the primary's host ($lost) dies: commits go on" \
        patiently 180 sql 'insert into kept values (3)' || cluster_fails
    is "$(sql 'select sum(distinct n) from kept')" 6 '... and none is lost'
    join_again "$lost" && boot_hosts "$lost"
    ok '... it boots, and becomes a standby' patiently 180 has_standbys 2 || cluster_fails

    end_process KILL "${init_of[@]}"
    for name in desk db1 db2 db3; do umount -l "$machines/$name"; done
    umount -l "$machines"
}
