#!/bin/bash
# tier: full
# sanitizers: yes
# pagefs dev-cluster: three safekeepers in one command, and a writer on them while each is killed.
# In a network of its own, if it can have one: a cluster chooses its ports without regard to those
# that other tests were given.
if test -z "${PAGEFS_NETWORK-}" && unshare -n ip link set lo up 2>/dev/null; then
    # shellcheck disable=SC2016 # for the inner shell
    PAGEFS_NETWORK=yes exec unshare -n sh -c 'ip link set lo up && exec bash "$0"' "$0"
fi
. "$(dirname "$0")/../../lib.sh"
need jq mandoc curl
load=${PAGEFS_TEST_TOOLS:?is set by the Makefile}/skload
volume=11111111-2222-3333-4444-555555555555
cd "$T" || exit
stop_all() { for d in "$T"/c*; do pagefs dev-cluster stop "$d"; done >/dev/null 2>&1; }
at_end+=(stop_all)

status() { pagefs dev-cluster status "$1" --json; }
pid_of() { status c | jq -r --argjson i "$1" '.safekeepers[] | select(.id == $i) | .pid'; }

# ---- help, wrong usage ---------------------------------------------------------------------------

manual=$(mandoc -T ascii "$top/man/pagefs-cluster.8" | col -b)
run pagefs help --all
help=$out
for command in start stop status; do
    like "$help" "  dev-cluster $command " "pagefs help --all lists dev-cluster $command"
    like "$manual" "dev-cluster $command dir" '... it is in the manual page'
    run pagefs dev-cluster $command --help
    like "$code $out" "^0 Usage: pagefs dev-cluster $command DIR" '... has help'
    fails 2 'which directory' '... wants a directory' pagefs dev-cluster $command
    fails 2 "'e' is one operand too many" '... and one only' pagefs dev-cluster $command c e
done
for n in 0 8 x ''; do
    fails 2 'a number from 1 to 7' "--safekeepers '$n'" pagefs dev-cluster start c -n "$n"
done
fails 2 'a number from 1 to' '--port 70000' pagefs dev-cluster start c --port 70000
fails 1 'No such file' 'status: no directory' pagefs dev-cluster status c
fails 1 'No such file' 'stop: no directory' pagefs dev-cluster stop c
ok 'nothing was made' test ! -e c
mkdir other && touch other/x
fails 1 'not empty' 'a directory that is no cluster' pagefs dev-cluster start other
is "$(ls other)" x '... stays as it is'
fails 1 'there is no cluster' '... status' pagefs dev-cluster status other

for dir in $'line\nbreak' $'\xc2\x9b' "#'\""; do
    fails 1 'no settings can name this directory' "a directory $dir" pagefs dev-cluster start "$dir"
    ok '... is not made' test ! -e "$dir"
done

# ---- start, status, stop -------------------------------------------------------------------------

run pagefs dev-cluster start c
is "$code" 0 'starts'
addresses=$(status c | jq -r '.safekeepers[].address')
mapfile -t address <<<"$addresses"
is "${#address[@]}" 3 'three of them'
options="safekeepers=${address[0]}+${address[1]}+${address[2]},ca=$T/c/certs/ca.pem"
options+=",cert=$T/c/certs/volumes.pem,key=$T/c/certs/volumes.key"
is "$(grep -o 'mount.pagefs.*' <<<"$out")" "mount.pagefs VOLUME MOUNTPOINT -o $options" \
    '... and says how to mount a volume on them'
is "$(status c | jq -r .mount_options)" "$options" '... which status knows, too'
is "$(status c | jq -c '[.safekeepers[] | [.id, .running, .answers]]')" \
    '[[1,true,true],[2,true,true],[3,true,true]]' 'all run'
run pagefs dev-cluster status c
like "$code $out" '^0 .*ID +ADDRESS.* 3 +127.0.0.1:[0-9]+ +127.0.0.1:[0-9]+ +runs ' 'as a table'
is "$(pagefs dev-cluster status c -H | wc -l)" 3 'for scripts'
is "$(stat -c %a c c/1/log c/certs/volumes.key | tr '\n' ' ')" '700 600 600 ' 'modes'
for metrics in $(status c | jq -r '.safekeepers[].metrics'); do
    is "$(curl -s "http://$metrics/health")" ok "healthy at $metrics"
done
pids=$(status c | jq -c '[.safekeepers[].pid]')
ok 'started again' pagefs dev-cluster start c
is "$(status c | jq -c '[.safekeepers[].pid]')" "$pids" '... nothing happens'
fails 1 'already a cluster of 3' '... with another number' pagefs dev-cluster start c -n 5

# ---- a writer, while each is killed --------------------------------------------------------------

acks_more() { test "$(wc -l <acked)" -gt "$1"; }
goes_on() { wait_for 60 acks_more $(($(wc -l <acked) + 20)); }
# shellcheck disable=SC2086
"$load" write c/certs $volume 1 $addresses >acked 2>load.log &
writer=$!
adopt "$writer"
ok 'a writer is served' goes_on || diag "$(<load.log)"
for i in 1 2 3; do
    end_process KILL "$(pid_of $i)"
    ok "goes on without $i" goes_on || diag "$(<load.log)"
    run pagefs dev-cluster status c
    like "$code $out" "^1 .* $i +127.0.0.1:[0-9]+ .*stopped .*doesn't run" '... status says so'
    ok '... which is started again' pagefs dev-cluster start c
    is "$(status c | jq -r '.safekeepers[].address')" "$addresses" '... where it was'
    ok '... and all go on' goes_on || diag "$(<load.log)"
done
end_process KILL "$(pid_of 1)" "$(pid_of 2)"
stands=$(wc -l <acked)
ok 'two of three away: started again' pagefs dev-cluster start c
ok '... it goes on' goes_on || diag "$(<load.log)"
ok '... behind what was there' test "$(wc -l <acked)" -gt "$stands"
end_process TERM "$writer"
# shellcheck disable=SC2086
ok 'all that was acknowledged is there' \
    "$load" check c/certs $volume 1 "$(tail -n1 acked)" $addresses
is "$(status c | jq -c '[.safekeepers[] | [.n_volumes, .journal_bytes > 0]] | unique')" \
    '[[1,true]]' 'each has journal'

# One loses its disk: it answers as another, and two of the old three still have all.
end_process KILL "$(pid_of 2)"
before=$(jq -r .incarnation <<<"$(cut -d' ' -f2- c/2/data/identity)")
rm -r c/2/data
ok 'one without its disk starts' pagefs dev-cluster start c
unlike "$(jq -r .incarnation <<<"$(cut -d' ' -f2- c/2/data/identity)")" "$before" '... as another'
# shellcheck disable=SC2086
ok '... and nothing is lost' "$load" check c/certs $volume 1 "$(tail -n1 acked)" $addresses

ok 'stop' pagefs dev-cluster stop c
is "$(status c | jq -c '[.safekeepers[].running] | unique')" '[false]' '... none runs'
for i in 1 2 3; do
    like "$(tail -n1 c/$i/log)" 'all that was received is on disk' "... $i was not killed"
done
ok 'stop again' pagefs dev-cluster stop c

# ---- with a pageserver ---------------------------------------------------------------------------

for n in 4 x ''; do
    fails 2 'a number from 0 to 3' "--pageservers '$n'" pagefs dev-cluster start c -s "$n"
done
run pagefs dev-cluster start c --pageservers 1
is "$code" 0 'a pageserver, too' || diag "$err"
line=$(grep -o 'mount.pagefs pagefs://.*' <<<"$out")
like "$line" "^mount.pagefs pagefs://127.0.0.1:[0-9]+ MOUNTPOINT -o branch=main,ca=" \
    '... says how to mount it'
if test "$(id -u)" = 0 && test -c /dev/fuse; then
    mkdir m
    ok '... which works' eval "${line/MOUNTPOINT/m} -o local=$T/m.state,log=$T/m.log"
    echo written >m/file
    ok '... it is written' sync m/file
    ok '... unmounted' umount m
fi
is "$(status c | jq .pageserver.running)" true '... its status'
ok 'stop' pagefs dev-cluster stop c
is "$(status c | jq .pageserver.running)" false '... it has ended'
ok 'without the option it is started again' pagefs dev-cluster start c
is "$(status c | jq -c '[.pageserver, .pageservers[]] | map([.running, .serves])')" \
    '[[true,true],[true,true]]' '... and serves'
fails 1 'in a directory.*make a new cluster' 'another can not stand by for it' \
    pagefs dev-cluster start c --pageservers 2
ok 'stop' pagefs dev-cluster stop c

# ---- with two, one of which stands by ------------------------------------------------------------

serving() { status d | jq -c '[.pageservers[] | [.running, .serves]]'; }
serving_are() { test "$(serving)" = "$1"; }
ok 'a cluster without pageservers' pagefs dev-cluster start d --zones 3
fails 1 'other zones' '... keeps its zones' pagefs dev-cluster start d --zones 2
is "$(serving)" '[]' '... has none'
run pagefs dev-cluster start d --pageservers 2
is "$code" 0 '... gets two' || diag "$err"
is "$(serving)" '[[true,true],[true,false]]' '... one serves'
run pagefs dev-cluster status d
like "$out" 'pageserver pagefs://[0-9.:]+ serves.pageserver pagefs://[0-9.:]+ stands by' \
    '... as status says'
run pagefs dev-cluster start d
line=$(grep -o 'mount.pagefs pagefs://.*' <<<"$out")
is "$(grep -o 'pagefs://[^ ]*' <<<"$line")" \
    "$(status d | jq -r '"pagefs://" + ([.pageservers[].address] | join("+"))')" 'both are mounted'
if test "$(id -u)" = 0 && test -c /dev/fuse; then
    mkdir m2
    ok '... by the line that start prints' \
        eval "${line/MOUNTPOINT/m2} -o local=$T/m2.state,log=$T/m2.log,zone=b"
    echo before >m2/file
    ok '... it is written' sync m2/file
    first_zone() { json_of '.pageservers[] | select(.reads_first).zone' pagefs status m2; }
    is_near() { test "$(first_zone)" = '"b"'; }
    ok "... and read in the mount's zone" wait_for 60 is_near
    says 'in zone b, stands by.*commits survive.*reads survive' '... which may be lost' \
        pagefs cluster status -V m2
fi
end_process KILL "$(status d | jq .pageserver.pid)"
if test -d m2; then
    ok 'without the one that served: branches are made' mkdir m2/.pagefs/branches/new
    ok '... and files written' eval 'echo after >>m2/file && sync m2/file'
    is "$(<m2/file)" $'before\nafter' '... and read'
fi
ok 'the other takes over' wait_for 60 serving_are '[[false,false],[true,true]]'
ok 'start brings the first back' pagefs dev-cluster start d
last_role() { grep -E 'standing by|is served at' d/pageserver/log | tail -n1; }
stands_by() { [[ $(last_role) == *'standing by while'* ]]; }
wait_for 60 stands_by
is "$(serving)" '[[true,false],[true,true]]' '... which stands by'
fails 1 'already 2 pageservers' 'no fewer' pagefs dev-cluster start d --pageservers 1
test ! -d m2 || ok 'unmounted' umount m2
ok 'stop' pagefs dev-cluster stop d
is "$(serving)" '[[false,false],[false,false]]' '... ends both'
like "$(tail -n1 d/pageserver-2/log)" 'is unmounted, all of it is on a quorum' '... and saves all'
like "$(last_role)" 'standing by while' '... without another takeover'

# ---- what can't be started -----------------------------------------------------------------------

sed -i "s,^id.*,id = 9," c/1/config
fails 1 'safekeeper 1 has ended.*to safekeeper 1, not 9' 'one that fails is named' \
    pagefs dev-cluster start c
is "$(status c | jq -c '[.safekeepers[].running] | unique')" '[false]' '... and none is left'
port=$(free_ports 10)
ok 'five at given ports, with a comma in the name' pagefs dev-cluster start 'c,5' -n 5 -p "$port"
is "$(status 'c,5' | jq -r '.safekeepers[4].address')" "127.0.0.1:$((port + 4))" '... are there'
is "$(status 'c,5' | jq -r .mount_options | grep -o 'ca=.*ca.pem')" "ca=$T/c\\,5/certs/ca.pem" \
    '... and the comma is kept'
fails 1 "in use" 'the same ports again' pagefs dev-cluster start c6 --port "$port"
if test -n "${SOAK-}"; then # it waits half a minute
    kill -STOP "$(status 'c,5' | jq '.safekeepers[0].pid')"
    tells 0 'killing safekeeper 1' 'stop says what it has to kill' pagefs dev-cluster stop 'c,5'
fi
ok 'stop' pagefs dev-cluster stop 'c,5'

quietly pagefs dev-cluster start c-logs -n 1 -s 1 && truncate -s 33M c-logs/*/log &&
    pagefs dev-cluster stop c-logs || bail 'no logs'
outputs 'long logs are cut' '' find c-logs -name log -size +17M

done_testing
