#!/bin/bash
# tier: full
# Two pageservers share the volumes below a prefix. They are drained, killed and paused under mounts
# and a Postgres, which see no error and lose nothing. A damaged volume fails alone, and closed
# volumes get their work done.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_postgres
need pagefs-safekeeper pagefs-pageserver jq curl ss

certificates || bail 'no certificates'
declare -A metrics
for ps in a b; do address[$ps]=127.0.0.1:$(free_port) metrics[$ps]=127.0.0.1:$(free_port); done
quietly pagefs cert pageserver "$certs" ps '*' "${address[@]}" || bail 'no certificate'
for i in 1 2 3; do
    sk_make $i "127.0.0.1:$(free_port)" && sk_start $i --reserve 64M || bail 'no safekeepers'
done
export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key
certificate=ca=$PAGEFS_CA,cert=$PAGEFS_CERT,key=$PAGEFS_KEY
hosts=${address[a]}+${address[b]}
url=pagefs://$hosts
mkdir "$T/store"

start() {
    pagefs-pageserver --volumes "$store" --listen "${address[$1]}" --close-after 500ms \
        -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key,pageservers=$hosts" \
        -o "local=$T/$1,cache_dir=$T/$1.cache,metrics=${metrics[$1]}" \
        </dev/null >>"$T/$1.log" 2>&1 &
    pid[$1]=$!
    adopt "$!"
    wait_for 60 is_fit "$1" || { diag "$(tail -n5 "$T/$1.log")" && return 1; }
}
get() { curl -sf --noproxy '*' "http://${metrics[$1]}/$2"; }
is_fit() { get "$1" 'health?of=process'; }
sample() { get "$1" metrics | grep -F "$2 " | grep -v '^#' | cut -d' ' -f2; }
shows() { test "$(sample "$1" "$2")" = "$3"; }
has() { get "$1" metrics | grep -q "^pagefs_pageserver_calls_total{volume=\"$2\"}"; }
has_both() { has "$1" "${own[a]}" && has "$1" "${own[b]}"; }
sees_other() { test "$(get "$1" metrics | grep -c '^pagefs_peer_live.* 1$')" = 2; }
# For waits of seconds: each look costs two programs and a page of metrics.
slowly() { "$@" || { sleep 0.25 && false; }; }
mount_volume() { ps_address=$hosts/$1 elsewhere "${2-$1}" branch=main,cache=direct,nodiskcache; }
# What the store has of a volume, without any server.
published() { pagefs cat -V "$store/$1" "main:$2"; }

# ---- what open volumes share ---------------------------------------------------------------------

spawn pagefs-pageserver --volumes "$T/open" --listen "${address[a]}" --close-after 1h \
    -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key,metrics=${metrics[a]}"
sharing=$!
wait_for 60 get a health || bail 'no pageserver'
change_all() {
    local name
    for name in o{1..12}; do
        quietly pagefs volume create "$name" -V "pagefs://${address[a]}" &&
            quietly pagefs branch create "$1" -V "pagefs://${address[a]}/$name" || return
    done
}
has_one_connection_each() {
    local at
    for at in "${sk_address[@]}"; do
        ss -Htnp state established dst "$at" >"$T/connections"
        test "$(grep -c "pid=$sharing," "$T/connections")" = 1 || return
    done
}
ok 'twelve volumes are opened' eval 'change_all first && shows a pagefs_volumes_open 12'
ok '... with one connection to each safekeeper' wait_for 60 has_one_connection_each
is "$(cat "/proc/$sharing/task/"*/comm | grep -Ex 'trunks|quorum|follower' | xargs)" trunks \
    '... and one thread for these'
sk_kill 1 && sk_start 1 --reserve 64M && sk_kill 2
ok '... all use a safekeeper again that was restarted' change_all second
# shellcheck disable=SC2016 # for eval
ok '... and a volume begins while one is away' eval \
    'pagefs volume create new -V "pagefs://${address[a]}" &&
     timeout 100 pagefs branch create dev -V "pagefs://${address[a]}/new"'
sk_start 2 --reserve 64M
ok '... by one connection' wait_for 60 has_one_connection_each
end_process TERM "$sharing"

# ---- an empty prefix -----------------------------------------------------------------------------

fails 2 'needs -o safekeepers' 'many volumes need safekeepers' pagefs-pageserver --volumes "$store"
fails 2 'only if these are in object storage' 'a directory has one pageserver' \
    pagefs-pageserver --volumes "$T/dir" -o "$(sk_option),pageservers=$hosts"
fails 1 'which of the pageservers .* --advertise' 'a pageserver must be in the list' \
    pagefs-pageserver --volumes "$store" --listen 127.0.0.1:0 \
    -o "$(sk_option),pageservers=$hosts,local=$T/c"
ok 'two pageservers start without a volume' eval 'start a && start b' || bail 'no pageservers'
ok '... and find each other' wait_for 60 eval 'sees_other a && sees_other b'

# The first volume that each gets, and so many that both have some.
declare -A own
n=0
while test $n -lt 10 || test ${#own[@]} -lt 2; do
    n=$((n + 1))
    before=$(sample a pagefs_volumes_assigned)
    quietly pagefs volume create "v$n" -V "pagefs://${address[a]}" || bail 'no volume'
    ps=b
    shows a pagefs_volumes_assigned "$before" || ps=a
    : "${own[$ps]:=v$n}"
done
for name in bad brief; do quietly pagefs volume create $name -V "$url" || bail 'no volume'; done
is "$(sample a pagefs_volumes_opens_total)" 0 'no volume is open before it is used'
for i in $(seq $n); do quietly pagefs branch create "dev$i" -V "$url/v$i" || break; done
is "$i" $n 'all are opened by a command'
ok '... and closed again' wait_for 60 eval \
    'shows a pagefs_volumes_open 0 && shows b pagefs_volumes_open 0'
says "dev$n" '... with what it has changed' pagefs branch list -V "$url/v$n"
like "$(<"$T/a.log")" "mod=remote volume=${own[a]} msg" 'the log names the volume'
says 'main' 'status takes a name' pagefs status -V "$url/v1"

# ---- a pageserver whose disk fails ---------------------------------------------------------------

wait_for 60 eval 'shows a pagefs_volumes_open 0 && shows a pagefs_volumes_closing 0'
mv "$T/a" "$T/a.away" && touch "$T/a"
ok 'a pageserver that can not open volumes leaves them to the other' \
    wait_for 60 timeout 60 pagefs branch list -V "$url/${own[a]}"
ok '... and is unhealthy' wait_for 60 eval '! get a health && ! is_fit a'
rm "$T/a" && mv "$T/a.away" "$T/a"
ok '... until it can' wait_for 60 get a health

# ---- a damaged volume ----------------------------------------------------------------------------

flip "$T/store/bad/root" 60
fails 1 "volume bad can't be opened" 'a damaged volume fails its callers' \
    pagefs branch list -V "$url/bad"
like "$(get a metrics && get b metrics)" 'pagefs_problems\{volume="bad",kind="pageserver"\} 1' \
    '... and is a problem'
ok '... of its own' eval 'is_fit a && is_fit b'
ok '... which fails /health' eval '! get a health || ! get b health'

# ---- under load ----------------------------------------------------------------------------------

for name in "${own[@]}"; do mount_volume "$name" || bail "$(tail -n5 "$T/$name.log")"; done
are_spread() {
    has a "${own[a]}" && has b "${own[b]}" && ! has a "${own[b]}" && ! has b "${own[a]}"
}
ok 'each pageserver has its volume, and no copy of the other' wait_for 60 slowly are_spread

port=$(free_port)
data=$T/${own[a]}/pg
mkdir "$data" && pg_init "$data" -N && pg_start "$data" "$port" shared_buffers=1MB &&
    sql "$port" 'create table t (n serial)' >/dev/null || bail 'no Postgres'
# Both note what was acknowledged, and end at their first error.
insert() {
    printf 'insert into t default values returning n \\watch 0.1\n' |
        "$PGBIN/psql" -XAtq -p "$port" -v ON_ERROR_STOP=1 >"$T/inserted"
}
append() {
    local i=0
    while i=$((i + 1)) && echo "$i" | dd of="$1" oflag=append conv=notrunc,fsync status=none; do
        echo "$i" >>"$T/appended"
        sleep 0.2
    done
}
spawn insert
loads=("$!")
spawn append "$T/${own[b]}/log"
loads+=("$!")

# Making a branch and reading it takes the pageserver.
works() {
    local branches=$T/${own[b]}/.pagefs/branches acked
    acked=$(tail -n1 "$T/appended")
    mkdir "$branches/$1" "$T/${own[a]}/.pagefs/branches/$1" &&
        grep -qx "$acked" "$branches/$1/log" &&
        test -s "$T/${own[a]}/.pagefs/branches/$1/pg/PG_VERSION" &&
        sql "$port" 'select count(*) from pg_proc' && alive "${loads[0]}" && alive "${loads[1]}"
}
wait_for 60 test -s "$T/appended"

says "Drained ${address[a]}" 'one is drained' pagefs cluster drain "${address[a]}" -V "$url"
is "$(sample a pagefs_volumes_open)" 0 '... and has no volume when the command ends'
ok '... the other has them' wait_for 60 slowly has_both b
ok '... and all goes on' works drained
fails 1 'no other pageserver' 'the last one is not' pagefs cluster drain "${address[b]}" -V "$url"
fails 1 'none of the pageservers' '... nor a stranger' pagefs cluster drain db9 -V "$url"
kill "${pid[a]}"
ok 'the drained one ends well' wait "${pid[a]}"
start a
is "$(sample a "pagefs_peer_drained{pageserver=\"${address[a]}\"}")" 1 '... and starts drained'
ok 'it is undrained' pagefs cluster undrain "${address[a]}" -V "$url"
ok '... and gets its volumes back' wait_for 60 slowly are_spread
ok '... and all goes on' works undrained

end_process KILL "${pid[a]}"
ok 'one is killed: the other takes its volumes' wait_for 60 slowly has_both b
ok '... and all goes on' works killed
start a
ok '... they move back when it returns' wait_for 60 slowly are_spread

hang "${pid[b]}" "$T/store/${own[b]}"
until flock -n "$T/store/.registry/.lock" true; do
    kill -CONT "${pid[b]}" && hang "${pid[b]}" "$T/store/${own[b]}"
done
ok 'one hangs: the other takes its volumes' wait_for 60 slowly has_both a
ok '... and all goes on' works hung
kill -CONT "${pid[b]}"
ok '... they move back when it goes on' wait_for 60 slowly are_spread
ok '... and all goes on' works resumed

kill "${loads[@]}"
inserted=$(grep -x '[0-9]\+' "$T/inserted" | tail -n1)
is "$(sql "$port" "select count(*) from t where n <= $inserted")" "$inserted" 'no row is lost'
pg_stop "$data"
unlike "$(<"$PGLOGS/$port.log")" 'ERROR|PANIC' '... and Postgres has seen no error'
umount_vol "$T/${own[a]}"

# ---- the work of closed volumes ------------------------------------------------------------------

ok 'a branch that expires' wait_for 60 pagefs branch create soon --expires 2s -V "$url/brief"
exec 7>"$T/${own[b]}/last"
end_process KILL "${pid[a]}" "${pid[b]}"
echo last | dd conv=fsync status=none >&7
is $? 0 'a mount commits while both pageservers are dead'
exec 7>&-
end_process KILL "$(served_pid "${own[b]}")"
umount -l "$T/${own[b]}"
# As if the volume had been closed before that commit: only the safekeepers can tell.
uuid=$(sed -n 's/.*"uuid": *"\([^"]*\)".*/\1/p' "$T/store/${own[b]}/root")
for reminder in "$T/store/.registry/pageservers/reminders/$uuid".0.*; do
    quietly mv "$reminder" "${reminder/$uuid.0./$uuid.ffffffffffffffff.}" || bail 'no reminder'
done
start a
start b
ok '... and dies: its journal is published although nobody asks' \
    wait_for 60 slowly eval "published ${own[b]} last | grep -x last"
is "$(published "${own[b]}" log | head -n "$(tail -n1 "$T/appended")")" "$(<"$T/appended")" \
    '... with all that was acknowledged'
has_expired() { pagefs branch list -V "$store/brief" >"$T/list" && ! grep -q soon "$T/list"; }
ok 'the branch has expired' wait_for 60 slowly has_expired

# ---- deleting, and the end -----------------------------------------------------------------------

mount_volume "${own[b]}" again || bail 'no mount'
ok 'a volume is deleted at the other pageserver' \
    pagefs volume delete --force "${own[b]}" -V "pagefs://${address[a]}"
ok '... and its owner closes it' wait_for 60 slowly eval "! has b ${own[b]}"
kill "${pid[a]}" "${pid[b]}"
ok 'both end well' eval "wait ${pid[a]} && wait ${pid[b]}"

# ---- the first opening of a volume is interrupted ------------------------------------------------

mkdir "$T/second"
store=file://$T/second
start a && quietly pagefs volume create new -V "pagefs://${address[a]}" || bail 'no volume'
sk_kill 1 && sk_kill 2
spawn pagefs branch list -V "pagefs://${address[a]}/new" >/dev/null 2>&1
is_claimed() { grep -q replicates "$T/second/new/root"; }
hangs_as_writer() {
    is_claimed && hang "${pid[a]}" "$T/second/new" || return
    is_claimed && flock -n "$T/second/.registry/.lock" true && return
    kill -CONT "${pid[a]}" && false
}
ok 'a pageserver hangs before a new volume has safekeepers' wait_for 60 hangs_as_writer
sk_start 1 --reserve 64M && sk_start 2 --reserve 64M && start b
ok '... the other takes it' timeout 100 pagefs retention -t 77h -V "pagefs://${address[b]}/new"
kill -CONT "${pid[a]}"
wait_for 60 eval '! shows a pagefs_volumes_failures_total 0 || shows a pagefs_volumes_opening 0'
says '77 ?h|3 ?d' '... and its change stays when the first goes on' pagefs retention -V "$url/new"
kill "${pid[a]}" "${pid[b]}"
wait "${pid[a]}" "${pid[b]}"

# ---- a prefix that is a directory ----------------------------------------------------------------

store=$T/prefix hosts=${address[a]}
start a && quietly pagefs volume create shop -V "pagefs://$hosts" && mount_volume shop ||
    bail 'no volume in a directory'
echo kept >"$T/shop/file"
json .pid "${pid[a]}" 'a volume in a directory answers there' pagefs status -jV "$store/shop"
umount_vol "$T/shop"
ok '... and is closed' wait_for 60 slowly eval \
    'shows a pagefs_volumes_open 0 && shows a pagefs_volumes_closing 0'
outputs '... with what was written' kept published shop file

done_testing
