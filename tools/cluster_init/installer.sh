#!/bin/sh
# Sets up one host of a pagefs cluster, and starts its services. `pagefs cluster init` has written
# it, see pagefs-cluster(8). It has that host's private keys. Run it there as root, as often as you
# like. With DESTDIR=DIR it only unpacks the files below DIR.
set -eu
umask 077
root=${DESTDIR-}
notes=$root/etc/pagefs/cluster/installed # checksums of the files, and units that are outdated
servers='' agents='' host=''

say() { echo "${host:-$(uname -n)}: $*"; }
die() {
    say "$*" >&2
    exit 1
}

# need_unit UNIT PACKAGE, need_user USER PACKAGE
need_unit() {
    test -n "$root" || systemctl cat "$1.service" >/dev/null 2>&1 ||
        die "systemd has no $1.service: install the package $2, and run this again"
}
need_user() {
    test -n "$root" || id "$1" >/dev/null 2>&1 ||
        die "there is no user $1: install the package $2, and run this again"
}

# need_place DIR: a new agent's mount must not hide files, or find another mount there.
need_place() {
    test ! -e "$root/etc/pagefs/ha-srv-${1##*/}.conf" || return 0
    test ! -e "$root$1" || { test -d "$root$1" && test -z "$(ls -A "$root$1")"; } ||
        die "$1 isn't empty, and the volume of Postgres would be mounted there: move it away," \
            'and run this again'
}

# begin HOST CLUSTER: another host's number or certificates would ruin this one.
begin() {
    test -n "$root" || test "$(id -u)" = 0 || die 'run this as root'
    if test -s "$notes/host" && test "$(cat "$notes/host")" != "$1 of $2"; then
        die "this is $(cat "$notes/host"), but the script is for $1 of $2." \
            "Nothing was changed; to go on all the same, remove $notes/host"
    fi
    (umask 022 && mkdir -p "${notes%/*}")
    mkdir -p "$notes"
    echo "$1 of $2" >"$notes/host"
    host=$1
}

# put FILE OWNER MODE [UNIT] <TEXT: replaces only what such a script has written. The note gets the
# sum of a version before that is in place, so this can be interrupted anywhere.
put() {
    file=$root$1
    note=$notes/$(echo "$1" | tr / _)
    (umask 022 && mkdir -p "${file%/*}")
    rm -f "$file.new"
    cat >"$file.new"
    chown "$2:" "$file.new" 2>/dev/null || test -n "$root" || die "can't give $1 to $2"
    chmod "$3" "$file.new"
    new=$(sha256sum <"$file.new")
    old=$(test ! -e "$file" || sha256sum <"$file")
    if test -n "$old" && test "$old" != "$new" && ! grep -qsxF "$old" "$note"; then
        say "$1 was edited, and stays as it is; compare it with $1.new" >&2
        return
    fi
    test -z "$old" || test "$old" = "$new" || test -z "${4-}" || : >"$notes/outdated-$4"
    echo "$new" >>"$note"
    sync "$note" "$file.new"
    mv -f "$file.new" "$file"
}

# server UNIT; agent UNIT DIR
server() { servers="$servers $1"; }
agent() {
    grep -qF " $root$2 " /proc/self/mountinfo || (umask 022 && mkdir -p "$root$2")
    agents="$agents $1:$2"
}

# Servers notice new certificates by themselves.
start_server() {
    verb=start
    test ! -e "$notes/outdated-$1" || verb=restart
    systemctl reset-failed "$1" 2>/dev/null || true
    systemctl enable -q "$1"
    if systemctl "$verb" "$1"; then rm -f "$notes/outdated-$1"; fi
}

check_server() {
    systemctl is-active -q "$1" || {
        journalctl -u "$1" -n 8 -o cat --no-pager >&2
        die "$1 does not run; the end of its log is above"
    }
    say "$1 runs"
}

# A restart would move the primary, so that is left to the operator. Postgres reads its new
# certificate at a SIGHUP.
start_agent() {
    if ! systemctl is-active -q "$1"; then
        rm -f "$notes/outdated-$1"
    elif test -e "$notes/outdated-$1"; then
        rm "$notes/outdated-$1"
        say "$1 has new options: when it suits you, run systemctl restart $1" >&2
    fi
    # shellcheck disable=SC2016 # for the inner shell
    timeout -k 1 10 runuser -u postgres -- sh -c 'read -r pid <"$1" && kill -HUP "$pid"' \
        sh "$2/data/postmaster.pid" 2>/dev/null || true
    systemctl enable -q --now "$1"
    say "$1 is started; see pagefs ha status $2"
}

finish() {
    test -z "$root" || return 0
    systemctl daemon-reload
    for unit in $servers; do start_server "$unit"; done
    sleep 1 # a server with wrong options or keys has ended by then
    for unit in $servers; do check_server "$unit"; done
    for unit in $agents; do start_agent "${unit%%:*}" "${unit#*:}"; done
}
