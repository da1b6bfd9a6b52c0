# shellcheck shell=bash
# Hosts that take turns at running one Postgres. Each has a network of its own, and the directory
# $T/HOST; clients and the storage are in the network `core`. Sourced behind served.sh.
#
#     hosts_up HOST…               a served volume with a cluster, which isn't mounted
#     agent_start HOST [OPTION…]   pagefs ha run; its log is $T/HOST.log
#     settle                       until one host is $primary, and the others are $standbys
#     client_start, client_check   commits all the time, at whichever host takes them

declare -A agent
hosts=() standbys=() primary=
wal_segment_mib=1 client_pause=0.05
untouched='' # yes: the cluster lets no other host in
moved=''     # yes: the volume is moved to a store, so its journals have another id than its uuid
timeout=20s  # so that a busy machine causes no fail-over
connect_s=60 # until `ask any` tries the next host; a test with silent hosts needs less

make_volume() {
    test -n "$moved" || { mkvol "$v"; return; }
    ps_home=file://$T/home
    mkdir "$T/home" && mkvol "$T/unmoved" && quietly pagefs move "$T/unmoved" "$ps_home"
}

hosts_up() {
    local i host
    hosts=("$@")
    need pagefs-safekeeper pagefs-pageserver jq
    networks_up core "$@" || skip_all 'needs network namespaces'
    certificates && make_volume || return
    certificate=ca=$certs/ca.pem,cert=$certs/writer.pem,key=$certs/writer.key
    ps_address=${net_of[core]}:5455
    pagefs cert pageserver "$certs" ps '*' "$ps_address" >"$T/.out" || return
    for i in 1 2 3; do
        sk_make "$i" "${net_of[core]}:546$i" core && sk_start "$i" --reserve 64M || return
    done
    ps_options=$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key
    mount_in=(nsenter --net="/run/netns/$nets-core")
    ps_start && elsewhere first branch=main &&
        pg_init "$T/first/data" --wal-segsize="$wal_segment_mib" -N || return
    mkdir "$T/archive" && chown postgres "$T/archive"
    printf '%s\n' >>"$T/first/data/postgresql.conf" 'shared_buffers = 16MB' 'archive_mode = on' \
        "archive_command = 'test ! -e $T/archive/away && cp %p $T/archive/%f'"
    if test -n "$untouched"; then
        sed -i /^listen_addresses/d "$T/first/data/postgresql.conf"
    else
        echo "listen_addresses = '*'" >>"$T/first/data/postgresql.conf"
        printf 'host %s all 10.9.0.0/24 trust\n' all replication >>"$T/first/data/pg_hba.conf"
    fi
    echo 'create table acked (n int primary key)' |
        as_postgres "$PGBIN/postgres" --single -D "$T/first/data" >"$T/.out" 2>&1
    umount_vol "$T/first"
    any=
    for host; do
        mkdir "$T/$host" && install -do postgres "$T/$host.run"
        at_end+=("signal_part KILL $host host")
        any+=,${net_of[$host]}
    done
    any="host=${any#,} target_session_attrs=read-write connect_timeout=2"
}

# ask HOST QUERY; the HOST `any` is the one that accepts commits.
ask() {
    local to=${net_of[$1]+host=${net_of[$1]}}
    to=${to:-$any connect_timeout=$connect_s}
    in_net core timeout 120 "$PGBIN/psql" "$to" -XAtq -v ON_ERROR_STOP=1 -c "$2"
}
holds() { test "$(ask "$1" "select $2")" = t; }

# ---- agents --------------------------------------------------------------------------------------

agent_start() {
    nsenter --net="/run/netns/$nets-$1" pagefs ha run "pagefs://$ps_address" "$T/$1" \
        -o "$certificate,local=$T/$1.state,log=$T/$1.mount.log" --node "$1" --health '*:8008' \
        --timeout "$timeout" --set "unix_socket_directories=$T/$1.run" "${@:2}" \
        </dev/null >>"$T/$1.log" 2>&1 &
    agent[$1]=$!
    adopt "$!"
    disown
}
# part_of HOST agent|mount|server|host: process ids
part_of() {
    case $2 in
    agent) echo "${agent[$1]}" ;;
    mount) pgrep -oxP "${agent[$1]}" mount.pagefs ;;
    server) pgrep -xP "${agent[$1]}" postgres ;;
    host) ip netns pids "$nets-$1" ;;
    esac
}
signal_part() { part_of "$2" "$3" | xargs -r kill "-$1" 2>/dev/null; } # SIGNAL HOST PART
has_agent() { is_ours "${agent[$1]-}" && alive "${agent[$1]}"; }
revive() { has_agent "$1" || agent_start "$@"; }

has_settled() {
    local host
    primary='' standbys=()
    for host in "${hosts[@]}"; do
        has_agent "$host" || continue
        case $(pagefs ha status "$T/$host" -j) in
        *'"primary"'*) primary+=$host ;;
        *'"streaming": true'* | *'"spare"'*'"warm": false'*) standbys+=("$host") ;;
        *) return 1 ;;
        esac
    done
    test -n "$primary" && test -n "${net_of[$primary]-}" &&
        holds "$primary" 'not pg_is_in_recovery()'
}
settle() { wait_for 180 has_settled || hosts_fail 'the hosts do not settle'; }
hosts_fail() {
    local host
    for host in "${hosts[@]}"; do diag "$host: $(tail -n12 "$T/$host.log")"; done
    bail "$1"
}

# ---- renewals ------------------------------------------------------------------------------------

renewals() { pagefs ha status "$T/$1" -j | jq .renewals; }
is_renewed() { test "$(renewals "$1")" -gt "${2:-0}"; } # HOST [MORE THAN]
status_has() { pagefs ha status "$T/$1" | grep -e "$2"; }
# make_due [ROWS]: write enough for the standbys of a small cluster to be due.
# shellcheck disable=SC2120 # ROWS is optional
make_due() {
    ask any "set client_min_messages = warning; drop table if exists filler;
        create table filler as select array(select random() + 0 * n from generate_series(1, 200))
        from generate_series(1, ${1:-4000}) n"
}
# The branches that agents have made for themselves.
agents_branches() {
    pagefs branch list -V "$v" -j | jq -r '.branches[].name // empty' | grep '^main-[a-z]' |
        sort | xargs
}
has_only() { test "$(agents_branches)" = "$*"; }

# ---- a client ------------------------------------------------------------------------------------

client_start() {
    spawn "${mount_in[@]}" /usr/bin/python3 "$top/tests/sh/committer.py" "$any" "$T/acked" \
        "$client_pause"
    client=$!
}
acked() { wc -l <"$T/acked"; }
acked_over() { test "$(acked)" -gt "$1"; }
goes_on() { wait_for 180 test -s "$T/acked" && wait_for 180 acked_over $(($(acked) + 3)); }
# missing HOST: how many acknowledged commits it lacks.
missing() {
    head -n "$(acked)" "$T/acked" | cut -d' ' -f1 | sort >"$T/.acked"
    wait_for 60 fetch_rows "$1" && comm -23 "$T/.acked" "$T/.rows" | wc -l
}
fetch_rows() { ask "$1" 'table acked' | sort >"$T/.rows"; }
client_check() {
    goes_on || hosts_fail "$1: no commits"
    is "$(missing any)" 0 "$1: commits go on, and none is lost"
}
client_stop() { end_process KILL "$client"; }
