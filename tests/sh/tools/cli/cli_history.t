#!/bin/bash
# tier: full
# sanitizers: address
# The commands about history: what they say, tables and --json, and every refusal; on a volume that
# isn't mounted and through a mount.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq setpriv
unset PAGEFS_VOLUME
cd "$T" || exit

# ---- help ----------------------------------------------------------------------------------------

commands=('branch '{list,create,rename,delete,reset,restore,promote,protect,unprotect,expire,set}
    'snapshot '{list,create,rename,delete,hold,release} retention gc log diff tree cat ls psql
    'pg '{start,stop,list})
for command in "${commands[@]}"; do
    # shellcheck disable=SC2086
    says "Usage: pagefs $command .*[Ee]xit code" "pagefs $command --help" pagefs $command --help
    # shellcheck disable=SC2086
    says "--volume VOLUME" "... names the volume" pagefs help $command
done
run pagefs help --all
for command in "${commands[@]}"; do
    [[ $out == *"  $command "* ]] || fail "pagefs help --all lists $command"
done
says 'branch create .*branch set' 'pagefs branch --help' pagefs branch --help
says 'snapshot hold' 'pagefs help snapshot' pagefs help snapshot
fails 2 'Usage: pagefs branch COMMAND' 'half a command' pagefs branch
fails 2 "no command 'branch frob'.*pagefs help branch" 'a wrong second word' pagefs branch frob

# ---- wrong usage ---------------------------------------------------------------------------------

v=$T/v
mkvol "$v" || bail 'no volume'
export PAGEFS_VOLUME=$v
fails 2 "branch's name is missing.*--help" 'no name' pagefs branch create
fails 2 "'b' is one operand too many" 'two names' pagefs branch create a b
fails 2 'new name is missing' 'rename to nothing' pagefs branch rename main
fails 2 'unrecognized option' 'an unknown option' pagefs branch create a --frob
fails 2 'requires an argument' 'an option without its argument' pagefs branch create a --from
fails 2 'is not an expiry time.*2h' 'a wrong time' pagefs branch create a --expires soon
fails 2 'is in the past' 'a time in the past, as dates are printed' \
    pagefs branch create a --expires '2001-01-01 10:00:00 UTC'
fails 2 'is in the past' 'a time in the past' pagefs branch create a --expires 2001-01-01
fails 2 "'7x' is not a duration.*3d" 'a wrong span' pagefs retention --time 7x
fails 2 "'huge' is not a size" 'a wrong size' pagefs retention --bytes huge
fails 2 "no setting 'x'; it has: keep_time" 'an unknown setting' pagefs settings x=1
fails 2 "'7x' is not a duration" '... a wrong value' pagefs settings keep_ns=7x
fails 2 "'50' has no unit: is it 50M" 'a size without its unit' pagefs retention --bytes 50
fails 2 "'-1' is not a number" 'a wrong number' pagefs log --limit -1
fails 2 'exclude each other' 'reset: two opposites' pagefs branch reset main --discard -k x
fails 2 'nothing to set' 'set nothing' pagefs branch set main
fails 2 'second point is missing' 'diff of one point' pagefs diff main
fails 2 'POINT:PATH is missing' 'cat of nothing' pagefs cat
fails 2 "'main' names no file" 'cat of a branch' pagefs cat main
fails 2 'not UTF-8' 'a name in another encoding' pagefs branch create $'\xff'
fails 125 'POINT is missing' 'psql without a point' pagefs psql
fails 125 'must be NAME=VALUE' 'psql with half a setting' pagefs psql --set a main
fails 2 'which branch' 'pg start without a branch' pagefs pg start
fails 2 'from 1 to 65535' 'pg start on a wrong port' pagefs pg start main --port 70000
fails 2 'fast, smart or immediate' 'pg stop in a wrong way' pagefs pg stop main --mode slowly
fails 1 'cannot write' 'a full standard output' bash -c 'pagefs branch list >/dev/full'

# ---- which volume --------------------------------------------------------------------------------

fails 1 'is not a pagefs volume' '-V no volume' pagefs branch list -V "$T"
fails 1 'No such file' '-V nothing' pagefs branch list -V "$T/none"
fails 2 'named twice' 'two volumes' pagefs status -V "$v" "$v"
json '.branches[].name' main 'the environment' pagefs branch list -j
json '.branches[].name' main '-V' env -u PAGEFS_VOLUME pagefs branch list -j -V "$v"
json '.volume' "$v" 'status takes it as well' pagefs status -j
says clean 'check does' pagefs check
says 'end at LSN' 'journal dump does' pagefs journal dump
cd "$v" || exit
json '.branches[].name' main 'the working directory is the volume' \
    env -u PAGEFS_VOLUME pagefs branch list -j
cd "$T" || exit

# ---- a history -----------------------------------------------------------------------------------

m=$T/m
mount_vol "$v" "$m" || bail 'no mount'
main=$m/branches/main
mkdir "$main/dir"
echo one >"$main/dir/file"
ln -s dir/file "$main/link"
ln -s /dir "$main/absolute"
ln -s /etc/hostname "$main/out"
umount_vol "$m"
at_one=$(pagefs branch list -j | jq -r '.branches[0].head')
mount_vol "$v" "$m" || bail 'no mount'
echo two >"$main/dir/file"
echo x >"$main/a:b"
umount_vol "$m"

# Everything twice: without a mount, then asked through one.
for way in alone mounted; do
    if test "$way" = mounted; then
        mount_vol "$v" "$m" || bail 'no mount'
    fi
    dev=dev-$way
    says "^Created branch $dev from main at 0/[0-9A-F]+\.\$" "$way: create" \
        pagefs branch create "$dev"
    fails 1 "there is a branch '$dev' already" '... twice' pagefs branch create "$dev"
    json '[.name, .parent, .fork, .rounded] | map(tostring) | join(" ")' \
        "old-$way main $at_one false" '... from an LSN, as JSON' \
        pagefs branch create "old-$way" --from "main@$at_one" -j
    says "from $dev at .*It expires in 3 d, at 20" '... of a branch of a branch, with an expiry' \
        pagefs branch create "below-$way" -f "$dev" --expires 3d
    fails 1 'is not written yet: the head is' '... from an LSN to come' \
        pagefs branch create x --from main@9/0
    fails 1 "no .*'none'" '... from nothing' pagefs branch create x --from none
    fails 1 'is not understood' '... from what is no point' pagefs branch create x --from main@soon
    fails 1 "branch 'main' didn't exist at" '... from a while ago without an @' \
        pagefs branch create x --from -5d
    fails 1 "has a '/'" '... called with a slash' pagefs branch create a/b
    fails 1 "'\.x'" '... called with a dot in front' pagefs branch create .x
    fails 1 'has 300 bytes' '... called too long' \
        pagefs branch create "$(printf 'x%.0s' {1..300})"
    fails 1 'has children, delete them first: below' 'delete a parent' pagefs branch delete "$dev"
    says "^Renamed branch below-$way to b-$way" 'rename' \
        pagefs branch rename "below-$way" "b-$way"
    fails 1 "there is a branch 'main' already" '... to a name that is taken' \
        pagefs branch rename "b-$way" main
    says "^Changed branch b-$way: protected" 'protect' pagefs branch protect "b-$way"
    fails 1 'is protected' '... refuses deletion' pagefs branch delete "b-$way"
    says 'not protected' 'unprotect' pagefs branch unprotect "b-$way"
    says 'expires in 3 h, at 20' 'expire' pagefs branch expire "b-$way" 3h
    says 'never expires' '... never' pagefs branch expire "b-$way" never
    says "branch b-$way: protected, expires in 2 d.*retention 1d, at most 1.5 GiB" 'set' \
        pagefs branch set "b-$way" --protect --expires 2d --time 1d --bytes 1.5G
    says "b-$way +$dev .*in 2 d +.*protected.*keeps 1d" '... is listed' pagefs branch list
    json '.branches[] | select(.name == "main") | [.parent, .default, .children[0]] |
        map(tostring) | join(" ")' "null true dev-alone" 'list as JSON' pagefs branch list -j
    is "$(pagefs branch list -H | awk -F'\t' -v b="b-$way" '$1 == b { print $2, NF }')" "$dev 8" \
        'list for scripts'
    pagefs branch unprotect "b-$way" >"$T/.said"

    says "^Branch b-$way is now at .*kept as b-$way-20[0-9]{6}T[0-9]{6}" 'reset' \
        pagefs branch reset "b-$way"
    json '.kept_as' "was-$way" '... and what was there is called' \
        pagefs branch reset "b-$way" --keep-as "was-$way" -j
    says 'previous state was deleted' '... or is not kept' \
        pagefs branch reset "b-$way" --to "main@$at_one" --discard
    fails 1 "no 'to'|which point|to go" 'reset of a branch without parent' pagefs branch reset main
    pagefs branch create "p-$way" >"$T/.said" && pagefs branch create "q-$way" --from "p-$way" \
        >"$T/.said" || fail 'a branch of a branch'
    placed="took its parent's place and is now called p-$way"
    says "^Branch q-$way $placed. The parent is kept as r-" \
        'promote' pagefs branch promote "q-$way" --keep-as "r-$way"
    fails 1 "no branch 'q-$way'" '... has another name now' pagefs branch promote "q-$way"
    pagefs branch restore "p-$way" --to "p-$way" >/dev/null || fail 'restored where it is'
    fails 1 'has already taken the place' '... in the place of its own past' \
        pagefs branch promote "p-$way"
    pagefs branch create "foreign-$way" >/dev/null
    fails 1 "'main' is not in the past of branch 'foreign-$way'" 'restore: only to its own past' \
        pagefs branch restore "foreign-$way" --to main
    fails 2 '--to POINT is missing' '... and it must be said' pagefs branch restore "foreign-$way"
    ok '... deleted' pagefs branch delete "foreign-$way"
    fails 1 "'main' is the default branch" '... of the default branch' \
        pagefs branch promote main

    says "^Created snapshot s-$way of main at" 'snapshot' pagefs snapshot create "s-$way"
    says "^Created snapshot t-$way of main at $at_one\..It expires in 24 h" '... of a point' \
        pagefs snapshot create "t-$way" --of "main@$at_one" --expires 1d
    fails 1 "'s-$way' already" '... twice' pagefs snapshot create "s-$way"
    fails 1 "'main' already" '... with a branch'"'"'s name' pagefs snapshot create main
    says 'held by backup' 'hold' pagefs snapshot hold "s-$way" backup
    fails 1 'is held by: backup' '... refuses deletion' pagefs snapshot delete "s-$way"
    says "s-$way +main .* backup" '... is listed' pagefs snapshot list
    says 'no longer held by backup' 'release' pagefs snapshot release "s-$way" backup
    fails 1 'backup' '... what is not held' pagefs snapshot release "s-$way" backup
    says '^Renamed snapshot' 'snapshot rename' pagefs snapshot rename "s-$way" "s2-$way"
    json '.snapshots | map(select(.name == "t-'"$way"'")) | .[0] | [.branch, .lsn] | join(" ")' \
        "main $at_one" 'snapshot list as JSON' pagefs snapshot list -j
    says "of p-$way at" 'a snapshot of a branch' pagefs snapshot create "p1-$way" --of "p-$way"
    fails 1 "snapshots.*p1-$way" '... keeps it from being deleted' pagefs branch delete "p-$way"
    says '^Deleted' 'snapshot delete' pagefs snapshot delete "s2-$way"
    fails 1 "no snapshot 's2-$way'" '... twice' pagefs snapshot delete "s2-$way"

    says '^The volume keeps 7d of history\.' 'retention' pagefs retention
    says '^The volume keeps 3d of history, but no more than 10 GiB' '... is changed' \
        pagefs retention --time 3d --bytes 10G
    says 'keep_time +3d .*keep_bytes +10 GiB .*keep_journal +no ' 'settings' pagefs settings
    says $'^keep_ns\t172800000000000\t' '... for scripts' pagefs settings -H keep_time=2d
    says 'keep_time +3d ' '... by its name in JSON' pagefs settings keep_ns=3d
    says 'keep_journal +yes ' '... one is changed' pagefs settings keep_journal=yes
    says 'keep_journal +no ' '... and back' pagefs settings keep_journal=no
    says 'as much history as the volume' '... of a branch' pagefs retention -B main
    says '^Branch main keeps 12h of history' '... is changed' pagefs retention -B main -t 12h
    says '^Branch main keeps 12h of history' '... and told' pagefs retention -B main
    says 'as much history as the volume' '... and the volume'"'"'s again' \
        pagefs retention -B main --time 0 --bytes none
    fails 1 "no branch 'none'" '... of no branch' pagefs retention -B none -t 1h
    fails 1 "no branch 'none'" '... nor is there any to tell of' pagefs retention -B none
    is "$(pagefs retention -B main -t 2h -j | jq -c '[.keep_ns / 1e9, .keep_bytes]')" '[7200,0]' \
        '... as JSON'
    pagefs retention -B main --time 0 >"$T/.said"
    says 'keeps 7d of history, however large it is' '... as it was' \
        pagefs retention -t '7 days' --bytes 0

    outputs 'cat of a point' one pagefs cat "main@$at_one:dir/file"
    outputs 'cat of a snapshot' one pagefs cat "t-$way:/dir/file"
    outputs 'cat of the head' two pagefs cat main:dir/file
    outputs 'cat of two' $'two\nx' pagefs cat main:dir/file 'main:a:b'
    outputs 'cat through links' $'two\ntwo' pagefs cat main:link main:absolute/file
    fails 1 'main: none: No such file' 'cat of nothing' pagefs cat main:none
    fails 1 'main: out: No such file' 'a link leads nowhere out of the branch' pagefs cat main:out
    fails 1 'is a directory' 'cat of a directory' pagefs cat main:dir
    fails 1 "'none'" 'cat of no branch' pagefs cat none:dir/file
    outputs 'ls' $'a:b\nabsolute\ndir\nlink\nout' pagefs ls main
    outputs 'ls of a directory' file pagefs ls "main@$at_one:dir"
    outputs 'ls of a file' dir/file pagefs ls "main@$at_one:dir/file"
    says "MODE +LINKS.*drwxr-xr-x +2 +root +root .* dir.*lrwxrwxrwx .* link +dir/file" 'ls -l' \
        pagefs ls -l "main@$at_one"
    is "$(pagefs ls -H "main@$at_one:dir" | cut -f1-5,7)" $'-rw-r--r--\t1\troot\troot\t4\tfile' \
        'ls for scripts'
    fails 1 'main: none: No such file' 'ls of nothing' pagefs ls main:none

    says 'CHANGE .*added .* a:b.*changed +4 bytes +4 bytes +1 +dir/file.*2 files, . pages' 'diff' \
        pagefs diff "main@$at_one" main
    says $'\nchanged\t4\t4\t1\tdir/file\t-\t0$' '... for scripts, which pages' \
        pagefs diff -Hp "main@$at_one" main
    says '^2 files, . pages?, [0-9.]+ KiB$' '... only the sums' \
        pagefs diff --stat "main@$at_one" main
    is "$(pagefs diff --stat --json "main@$at_one" main | jq -c '[has("files"), .stat.files]')" \
        '[false,2]' '... in JSON as well'
    json '.files | map(.kind + " " + .path) | sort | join(", ")' 'added a:b, changed dir/file' \
        '... as JSON' pagefs diff -j "main@$at_one" main
    outputs '... of nothing' '0 files, 0 pages, 0 bytes' pagefs diff main main
    fails 1 "no branch or snapshot 'none'" '... from no point' pagefs diff none main
    says "TIME .* LSN .*[0-9]Z .* $at_one .* snapshot t-$way" 'log' pagefs log
    says "snapshot t-$way" '... from a point on' pagefs log "main@$at_one.."
    json ".events | map(select(.kind == \"branch\" and .name == \"old-$way\")) | .[0].lsn" \
        "$at_one" '... as JSON' pagefs log -j -b main "..main@$at_one"
    is "$(pagefs log -H | awk -F'\t' 'NF != 5' | wc -l)" 0 '... for scripts'
    fails 1 "no branch 'none'" '... of no branch' pagefs log --branch none
    fails 1 "isn't in the history of branch 'main'" '... of a point elsewhere' \
        pagefs log "b-$way.." -b main
    says "BRANCH .*main +- .*\|- t-$way .snapshot. +$at_one .*\`- " 'tree' pagefs tree
    says '├─ ' '... in UTF-8' env LC_ALL=C.UTF-8 pagefs tree
    is "$(pagefs tree -H | awk -F'\t' -v s="t-$way" '$1 == s { print $2, $3, NF }')" \
        "snapshot $at_one 9" '... for scripts'
    json '.sizes | map(select(.name == "main")) | .[0].logical_bytes > 0' true '... as JSON' \
        pagefs tree -j

    says '^Deleted' 'delete' pagefs branch delete "b-$way"
    fails 1 "no branch 'b-$way'" '... twice' pagefs branch delete "b-$way"
done
test "$way" = alone || umount_vol "$m"

# ---- collection ----------------------------------------------------------------------------------

g=$T/g
mkvol "$g" || bail 'no volume'
for n in 1 2; do
    mount_vol "$g" "$m" -o branch=main || bail 'no mount'
    head -c 3000000 /dev/urandom >"$m/x"
    umount_vol "$m"
    pagefs snapshot create "g$n" -V "$g" >"$T/.said" || fail 'a snapshot'
done
pagefs gc -V "$g" >"$T/.said" || fail 'gc'
# All of it is in layers now, which remember where the records ended.
g1=$(pagefs snapshot list -V "$g" -j | jq -r '.snapshots[] | select(.name == "g1") | .lsn')
within=$(printf '0/%X' $((0x${g1#0/} - 1)))
json '.rounded, .asked' $'true\nmain@'"$within" 'an LSN within a record is rounded down' \
    pagefs branch create within -V "$g" -f "main@$within" -j
fork=$(jq -r .fork <<<"$out")
ok '... past what it begins with' test $((0x${fork#0/})) -lt $((0x${within#0/}))
says "main@$within lies within a record" '... and the command says so' \
    pagefs branch create within-2 -V "$g" -f "main@$within"
json .rounded false '... one where a record ends is not' \
    pagefs branch create at-end -V "$g" -f "main@$fork" -j
for name in within within-2 at-end; do
    pagefs branch delete "$name" -V "$g" >"$T/.said" || fail 'the branch is deleted'
done
says 'BRANCH +READABLE FROM.*main +0/1000000 .*window of 7d' 'gc: in the window nothing goes' \
    pagefs gc -V "$g" --dry-run
tells 0 'sizes are estimates' '... which is an estimate' pagefs gc -V "$g" --dry-run
fails 1 'there was nothing yet' 'no branch of the time before all' \
    pagefs branch create nothing -V "$g" -f main@0/1000000
says 'keeps only the history that snapshots' 'retention of nothing' pagefs retention -V "$g" -t 0
json '.branches[0] | [.branch, .horizon_before, .pins, .why] | map(tostring) | join(" ")' \
    'main 0/1000000 2 no window, snapshot g1, snapshot g2' 'gc --dry-run: what holds what' \
    pagefs gc -V "$g" -n -j
json '.branches[0].horizon_before' 0/1000000 '... and nothing was changed' pagefs gc -V "$g" -n -j
pagefs snapshot delete g1 -V "$g" >"$T/.said" || fail 'the snapshot is deleted'
json '.branches[0].reclaimed_bytes > 2900000' true 'gc: what nothing needs is reclaimed' \
    pagefs gc -V "$g" -j
says '0 bytes reclaimed' '... once' pagefs gc -V "$g"
fails 1 'not kept|no longer kept|from LSN' 'what is not kept is not there' \
    pagefs ls -V "$g" main@0/1000000
ok '... all else is' pagefs check "$g"

# ---- completion ---------------------------------------------------------------------------------

completes branch br
completes 'promote protect' branch pro
completes main branch delete ma
completes 't-alone' psql t-al
completes 't-alone' branch create x --from t-al
completes '' branch create t-al
completes '--from' branch create x --f
completes '--dry-run' gc --dr
completes key objstore k
completes remove objstore key r
completes '--new-key-file' objstore key add --new-k
completes main diff -V "$v" ma
# shellcheck disable=SC2016 # that is the point
odd='q $(touch ran)"b'
pagefs branch create "$odd" || bail 'no branch'
completes 'q\ \$\(touch\ ran\)\"b' branch delete q
completes 'q\ \$\(touch\ ran\)\"b' branch delete 'q\ \$'
completes "q \\\$(touch ran)\\\"b" branch delete '"q'
completes "$odd" branch delete "'q"
ok '... and nothing in a name is run' test ! -e ran
pagefs branch delete "$odd"

# ---- who may, and when not -----------------------------------------------------------------------

cp "$(command -v pagefs)" "$T/pagefs-for-all"
fails 1 'Permission denied' 'somebody else' setpriv --reuid=65534 --regid=65534 --clear-groups \
    "$T/pagefs-for-all" branch create x
as_him() { setpriv --reuid=65534 --regid=65534 --clear-groups "$T/pagefs-for-all" "$@"; }
install -d -o 65534 -g 65534 "$T/his" "$T/his/store"
ok '... has a volume of his own' as_him init -q "$T/his/v"
ok '... which root changes' pagefs branch create by-root -V "$T/his/v"
ok '... and backs up' pagefs backup create -q "$T/his/v" "file://$T/his/store"
outputs '... all of it stays his' '' find "$T/his" ! -user 65534 -o ! -group 65534
ok '... and he goes on with it' as_him branch create by-him -f by-root -V "$T/his/v"
mount_vol "$v" "$m" -o ro || bail 'no read-only mount'
json '.branches | map(select(.name == "main")) | length' 1 'read-only: what can be told is told' \
    pagefs branch list -j
outputs 'read-only: cat' one pagefs cat "main@$at_one:dir/file"
fails 1 'in use' 'read-only: nothing is changed' pagefs branch create x
umount_vol "$m"

mount_vol "$v" "$m" || bail 'no mount'
unset PAGEFS_VOLUME
json '.branches | map(select(.name == "main")) | length' 1 'the only one that is mounted' \
    pagefs branch list -j
mkvol "$T/other" && mount_vol "$T/other" "$T/o" || bail 'no other mount'
fails 2 "which volume.* 2 are mounted .*$v.*-V VOLUME" 'two are mounted' pagefs branch list
umount_vol "$T/o"
cd "$m/branches/main/dir" || exit
json '.branches | map(select(.name == "main")) | length' 1 'the working directory is on a mount' \
    pagefs branch list -j
outputs '... for cat' two pagefs cat main:dir/file
cd "$T" || exit
for path in "$m" "$m/branches/main" "$m/branches/main/dir/file"; do
    json '.branches | map(select(.name == "main")) | length' 1 "-V ${path#"$T/"}" \
        pagefs branch list -j -V "$path"
done
json '.volume' "$v" 'status of a mountpoint' pagefs status "$m" -j
cd "$m/branches/main/dir" || exit
: >changed # so that the kernel has to ask for the directory's attributes
kill9_daemon "$v"
json '.volume' "$v" 'the working directory is on a dead mount' pagefs status -j
cd "$T" || exit
json '.branches | map(select(.name == "main")) | length' 1 'a dead mountpoint leads to its volume' \
    pagefs branch list -j -V "$m"
umount_vol "$m"
ok 'the volume is clean' pagefs check "$v"

done_testing
