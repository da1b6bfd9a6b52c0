# shellcheck shell=bash
# A served volume for the shell tests: three safekeepers, a pageserver, and mounts "elsewhere".
# Sourced behind lib.sh and quorum.sh.
#
#     served_up                 certificates, safekeepers, the volume $v and its pageserver
#     served_plain_up           the same without certificates
#     ps_start, ps_kill         …
#     elsewhere NAME [OPTION]   mounts it on $T/NAME
#
# Or a volume in object storage, with several pageservers, of which one has it:
#
#     several_up NAME…          certificates, safekeepers, the volume $store
#     several_start NAME        one of the pageservers; its log is $T/NAME.log
#
# After networks_up, pageservers and safekeepers (sk1, sk2, sk3) run in the networks of their names.

v=$T/volume
certificate=nofail # options of mounts elsewhere
ps_home=''  # a store that has the volume; $v is then the pageserver's local directory
ps_extra=() # options that the pageserver gets

served_up() {
    local i
    certificates && mkvol "$v" || return
    certificate=ca=$certs/ca.pem,cert=$certs/writer.pem,key=$certs/writer.key
    ps_address=127.0.0.1:$(free_port)
    pagefs cert pageserver "$certs" ps '*' "$ps_address" >"$T/.out" || return
    for i in 1 2 3; do
        sk_make "$i" "127.0.0.1:$(free_port)" && sk_start "$i" --reserve 64M || return
    done
    ps_options=$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key
    ps_start
}

served_plain_up() {
    local i at keepers=
    for i in 1 2 3; do
        at=127.0.0.1:$(free_port)
        keepers+=+$at
        spawn pagefs-safekeeper --id "$i" --data-dir "$T/sk$i" --listen "$at" --reserve 64M
    done
    # A new volume needs all of them, and waits only ten seconds.
    for at in ${keepers//+/ }; do wait_for 60 accepts "$at" || return; done
    ps_address=127.0.0.1:$(free_port) ps_options=safekeepers=${keepers#+}
    mkvol "$v" && ps_start
}
accepts() { (: <"/dev/tcp/${1/://}"); }

# Its log is $v.log.
ps_start() {
    local before
    before=$(grep -c 'is served at' "$v.log" 2>/dev/null)
    "${mount_in[@]}" pagefs-pageserver "${ps_home:-$v}" --listen "$ps_address" "${ps_extra[@]}" \
        -o "$ps_options${ps_home:+,local=$v}" </dev/null >>"$v.log" 2>&1 &
    ps_pid=$!
    adopt "$!"
    wait_for 60 ps_serves "${before:-0}" || { diag "$(tail -n5 "$v.log")" && return 1; }
}
ps_serves() { test "$(grep -c 'is served at' "$v.log")" -gt "$1"; }
ps_kill() { end_process KILL "$ps_pid"; }

# elsewhere NAME [OPTION,…]: as a machine does that has nothing but a certificate. Its log is
# $T/NAME.log, its directory $T/NAME.state.ro-*
elsewhere() {
    local m=$T/$1 id
    mkdir -p "$m"
    "${mount_in[@]}" mount.pagefs "pagefs://$ps_address" "$m" </dev/null \
        -o "$certificate,local=$T/$1.state,log=$T/$1.log${2:+,$2}" || return
    id=$(served_pid "$1")
    daemon_of["$m"]=$id
    adopt "$id"
}
served_pid() { sed -n 's/^pid=//p' "$T/$1".state.ro-*/lock 2>/dev/null | tail -n1; }

# ---- several pageservers -------------------------------------------------------------------------

store=file://$T/store
declare -A address=() pid=()

several_up() {
    local i name
    certificates || return
    certificate=ca=$certs/ca.pem,cert=$certs/writer.pem,key=$certs/writer.key
    for name; do address[$name]=${net_of[$name]-127.0.0.1}:$(free_port); done
    pagefs cert pageserver "$certs" ps '*' "${address[@]}" >"$T/.out" || return
    for i in 1 2 3; do
        sk_make "$i" "${net_of[sk$i]-127.0.0.1}:$(free_port)" "${net_of[sk$i]+sk$i}" &&
            sk_start "$i" --reserve 64M || return
    done
    mkdir "$T/store" && mkfs.pagefs "$store" >"$T/.out"
    ps_address=$(printf '%s+' "${address[@]}")
    ps_address=${ps_address%+}
}

# shellcheck disable=SC2034 # ids are for the tests
several_start() {
    local prefix=()
    test -z "${net_of[$1]-}" || prefix=(nsenter --net="/run/netns/$nets-$1")
    "${prefix[@]}" pagefs-pageserver "$store" --listen "${address[$1]}" "${ps_extra[@]}" \
        -o "standby,local=$T/$1,$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key" \
        </dev/null >>"$T/$1.log" 2>&1 &
    pid[$1]=$!
    adopt "$!"
}
times() { grep -c "$2" "$T/$1.log"; }
serves() { test "$(times "$1" 'is served at')" -gt "$2"; }
stands_by() { test "$(times "$1" 'standing by while')" -gt "$2"; }
