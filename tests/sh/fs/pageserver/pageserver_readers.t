#!/bin/bash
# tier: full
# Reading branches/NAME of a served volume never makes a machine its writer. The first change does,
# and goes on from all that others have written, whatever the machine has open or cached.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-pageserver pagefs-safekeeper jq perl curl unshare

ok 'a pageserver serves the volume' served_plain_up || bail 'nothing to test'
elsewhere r supervise || bail 'no mount'
adopt "$(json_of .supervisor.pid pagefs status "$T/r")"
main=$T/r/branches/main

leads() { json_of '[.replication.branches[]] | length' pagefs status "$T/r"; }
# shellcheck disable=SC2016 # Perl's variables
reread() { perl -e 'sysseek STDIN, 0, 0; print defined sysread(STDIN, $b, 99) ? $b : "$!"'; }

# ---- a volume that was never written -------------------------------------------------------------

mkdir "$T/r/branches/empty"
outputs 'a branch of a main that was never written has a root' directory \
    stat -c %F "$T/r/branches/empty"
outputs '... and so has main' '' ls -A "$main"
is "$(leads)" 0 '... without an election'
ok '... which can be written' mkdir "$T/r/branches/empty/dir"
is "$(leads)" 1 '... by its writer'
mkvol "$T/local" && quietly pagefs branch create -V "$T/local" empty && mount_vol "$T/local" "$T/l"
outputs 'such a branch has a root without a pageserver, too' directory \
    stat -c %F "$T/l/branches/empty"
umount_vol "$T/l"

# ---- a reader with open files, while others write ------------------------------------------------

elsewhere w branch=main
mkdir -p "$T/w/pg/global"
for name in log changed deleted pg/postmaster.pid pg/postgresql.auto.conf; do
    echo one >"$T/w/$name"
done
umount_vol "$T/w"
wait_for 60 test -e "$main/log"
exec {changed}<"$main/changed" {deleted}<"$main/deleted"
is "$(reread <&"$changed") $(cat "$main/log")" 'one one' 'files are read'
ok '... and synced' sync "$main/log" "$main"
ok 'a restart' pagefs restart "$T/r"
is "$(reread <&"$changed")" one '... keeps them open'
is "$(leads)" 0 'nothing of that has acquired the branch'
ok 'another machine mounts it' elsewhere w branch=main
fails 1 'Read-only file system' '... and is its only writer' touch "$main/new"
echo two >>"$T/w/log"
echo TWO >"$T/w/changed"
echo two >"$T/w/new"
rm "$T/w/deleted"
mkdir "$T/w/.pagefs/branches/copy"
umount_vol "$T/w"

is "$(cat "$main/log")" one 'with files open, the reader still has its old state'
cd "$main" || bail 'no directory'
ok 'it appends at once' eval 'echo three >>log'
is "$(xargs <log)" 'one two three' '... behind what the other has written'
is "$(reread <&"$changed")" TWO '... its open files have the new content'
is "$(reread <&"$deleted")" 'Stale file handle' '... unless they were deleted'
ok '... it appends to a file that it took for missing' eval 'echo three >>new'
is "$(echo * pg/*) $(xargs <new)" \
    'changed log new pg pg/global pg/postgresql.auto.conf pg/postmaster.pid two three' \
    '... and its working directory is the new one'
cd / && exec {changed}<&- {deleted}<&-

# ---- a new branch --------------------------------------------------------------------------------

copy=$T/r/branches/copy
is "$(ls "$copy/pg")" $'global\npostgresql.auto.conf' "a reader sees no lock file of the parent's"
exec {changed}<"$copy/changed"
# shellcheck disable=SC2016 # Perl's variables
ok 'a call that the kernel would not repeat acquires a branch that nobody has changed' \
    perl -MIO::Socket::UNIX -e 'IO::Socket::UNIX->new(Local => shift) or die $!' "$copy/socket"
ok '... where Postgres can make its own lock file' eval "(set -C && : >'$copy/pg/postmaster.pid')"
is "$(reread <&"$changed")" TWO '... and files stay open'
exec {changed}<&-

# ---- a working directory in a retired branch -----------------------------------------------------

mkdir "$T/r/branches/dev"
cd "$T/r/branches/dev/pg" || bail 'no directory'
quietly pagefs branch reset -V "$v" dev --keep-as retired
quietly stat "$T/r/branches/retired"
fails 1 'Stale file handle' 'a look at a retired branch lets no old user write there' touch stray
ok '... nor does a restart' pagefs restart "$T/r"
quietly stat "$T/r/branches/retired"
fails 1 'Stale file handle' '... after it' touch stray
cd /
ok '... but its new name does' touch "$T/r/branches/retired/meant"

# ---- callers in another pid namespace ------------------------------------------------------------

if unshare --pid --fork true 2>"$T/.err"; then
    mkdir "$T/n"
    health=127.0.0.1:$(free_port)
    spawn unshare --pid --fork --kill-child mount.pagefs -f "pagefs://$ps_address" "$T/n" \
        -o "local=$T/n.state,metrics=$health"
    wait_for 60 test -d "$T/n/branches" || bail 'no mount'
    for name in herd{1,2}; do
        log=$T/n/branches/$name/log appenders=()
        mkdir "${log%/log}" && exec {changed}<"$log"
        elsewhere w "branch=$name" && seq 1000 >"$T/w/log" && umount_vol "$T/w"
        for i in {1001..1016}; do
            echo "$i" >>"$log" &
            appenders+=($!)
        done
        wait "${appenders[@]}"
        exec {changed}<&-
        is "$(sort -n "$log" | xargs)" "$(seq 1016 | xargs)" 'all append behind newer data'
    done
    echo part >"$log"
    like "$(curl -s "http://$health/health")" problems 'unseen writes are a problem'
    umount "$T/n"
fi

# ---- releasing -----------------------------------------------------------------------------------

elsewhere i idle=1s
mkdir "$T/i/branches/"{idle,runs,unwritten}
leads_here() { json_of '[.replication.branches[]] | length' pagefs status "$T/i"; }
touch "$T/i/branches/"{runs/postmaster.pid,idle/f}
: >>"$T/i/branches/unwritten/log"
only_one() { test -e "$T/i/branches/unwritten/log" && test "$(leads_here)" = 1; }
ok 'idle branches are released, and unwritten ones while they are read' wait_for 60 only_one
ok '... for another machine' touch "$T/r/branches/"{idle,unwritten}/g
fails 1 'Read-only file system' '... unless a server may be running' touch "$T/r/branches/runs/g"
umount_vol "$T/i"

# ---- without the owner ---------------------------------------------------------------------------

elsewhere few threads=4
mkdir "$T/few/branches/own" && echo one >"$T/few/branches/own/f"
ps_kill
listers=()
for _ in 1 2 3 4 5 6; do spawn ls "$T/few/branches" && listers+=($!); done
still_listing() { test "$(for id in "${listers[@]}"; do alive "$id" && echo; done | wc -l)" = 2; }
ok 'listings wait for the owner, but only on half of the threads' wait_for 60 still_listing
ok '... a writer goes on' eval "echo two >>'$T/few/branches/own/f' && sync '$T/few/branches/own/f'"
ok '... and so does df' quietly df "$T/few"
ok '... those that wait can be killed' end_process KILL "${listers[@]}"
ps_start
umount_vol "$T/few"
ok 'all is saved' pagefs umount "$T/r"
done_testing
