#!/bin/bash
# tier: full
# sanitizers: yes
# uring: yes
# Ordinary programs are never misled in branches/ and snapshots/: each name is its own directory,
# rmdir takes nothing from under a reader, mkdir NAME@POINT is exact, and the directories describe
# themselves. All of it on a local and on a served volume, and across a restart of the mount.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need jq python3 rsync getfattr pagefs-pageserver pagefs-safekeeper

pause() { sleep 0.25; } # time marks are 100 ms apart
attribute() { getfattr --absolute-names --only-values -n "user.pagefs.$1" "$2"; }
is_missing() { fails 2 'No such file' "$1" ls -d "$2"; }
by_time() { (cd "$1" && command ls -dt "${@:2}" | xargs); }
in_log() { like "$(tail -n5 "$m.log")" "$1" '... and the log says why'; }

# enter DIR: a program that has only its working directory there. `inside` has it run a command.
enter() {
    coproc reader { cd "$1" && echo && while read -r line; do eval "$line" 2>&1 | xargs; done; }
    entered=$!
    adopt "$entered"
    read -r _ <&"${reader[0]}"
}
inside() { echo "$1" >&"${reader[1]}" && read -r line <&"${reader[0]}" && echo "$line"; }
leave() { end_process TERM "$entered"; }

own_directories() {
    mkdir "$S"/{saturday,sunday}
    local point walker
    point=$S/$(attribute fork "$S/sunday")
    outputs 'three names of one state have three inodes' 3 \
        bash -c "stat -c %i '$S/saturday' '$S/sunday' '$point' | sort -u | wc -l"
    enter "$S/sunday"
    ls "$S/saturday" "$point" >/dev/null
    inside 'env pwd -P' >"$T/said"
    is "$(<"$T/said")" "$S/sunday" 'a working directory keeps its name while the others are used'
    exec {open}<"$S/sunday/data/orders"
    ok 'one is removed while the other is open' rmdir "$S/saturday"
    outputs '... which keeps its files' data ls "$S/sunday"
    fails 1 busy 'a snapshot with an open file stays' rmdir "$S/sunday"
    in_log "is reading snapshot 'sunday'"
    exec {open}<&-
    spawn bash -c "while : <'$S/sunday/data/orders'; do : >'$T/has-read' && sleep 0.2; done"
    walker=$!
    wait_for 60 test -e "$T/has-read"
    fails 1 busy '... and so does one that is read file by file' rmdir "$S/sunday"
    end_process KILL "$walker" && rm "$T/has-read"

    quietly pagefs restart
    inside 'ls .. >/dev/null; ls -d ../sunday >/dev/null; env pwd -P' >"$T/said"
    is "$(<"$T/said")" "$S/sunday" 'after a restart of the mount, it is the same directory'
    outputs '... and is still known as that snapshot' snapshot attribute role "$S/sunday"

    ok 'a snapshot is removed while a program has only entered it' rmdir "$S/sunday"
    is_missing '... so its name is gone' "$S/sunday"
    echo 2 >"$B/main/data/orders" && pause && quietly pagefs retention --time 0 && quietly pagefs gc
    inside 'ls; cat data/orders' >"$T/said"
    is "$(<"$T/said")" 'data 1' '... but the program can finish, even after gc'
    mkdir "$S/sunday"
    outputs 'a new snapshot of that name has its own state' 2 cat "$S/sunday/data/orders"
    leave
    quietly pagefs retention --time 7d

    mkdir "$S"/many-{1..40}
    ok 'many are removed at once' bash -c "printf '%s\0' '$S'/* | xargs -0 -n2 -P8 rmdir"
    outputs '... all of them' '' ls "$S"
}

removing_branches() {
    mkdir "$B/work" && mkdir -p "$B/work/tmp/jobs"
    fails 1 'not empty' 'rmdir -p stops at a branch that has files' \
        bash -c "cd '$B' && rmdir -p work/tmp/jobs"
    in_log 'pagefs branch delete work'
    outputs '... which keeps them' data ls "$B/work"
    ok 'rm -r removes it' rm -r "$B/work"
    is_missing '... whole' "$B/work"

    mkdir "$B/kept" && quietly pagefs branch protect kept && pause
    local before
    before=$(now) && pause
    fails 1 'not permitted' 'rm -r leaves a protected branch' rm -r "$B/kept"
    ok '... whose files come back from its past' cp -a "$S/kept@$before/." "$B/kept"
    ok '... all of them' diff -r "$B/main" "$B/kept"
    quietly pagefs branch unprotect kept && rm -r "$B/kept"
}

has() { outputs "$1" "$2" cat "$3/data/orders"; }
making() {
    local past lsn
    echo monday >"$B/main/data/orders" && mkdir "$S/monday" "$B/test" && pause
    lsn=$(attribute point "$B/main" | sed 's/.*@//; s|/|-|')
    echo tested >"$B/test/data/orders" && pause && past=$(now) && pause
    echo today | tee "$B"/{main,test}/data/orders >"$B/main/newer"
    for dir in "$B" "$S"; do
        ok "mkdir NAME@POINT in ${dir##*/}" \
            mkdir "$dir"/{a@monday,b@test,"c@$past","d@test@$past","e@$lsn",f@-0s}
        ok '... of a snapshot' diff -r "$S/monday" "$dir/a"
        has '... of a branch' today "$dir/b"
        has "... of the default branch's past" monday "$dir/c"
        has "... of another branch's past" tested "$dir/d"
        has '... of an LSN' monday "$dir/e"
        has '... of a while ago' today "$dir/f"
        is_missing '... and the whole text is no name' "$dir/a@monday"
        fails 1 exists '... a name is made only once' mkdir "$dir/a@test"
        if test "$dir" = "$B"; then rm -r "$dir"/[a-f]; else rmdir "$dir"/[a-f]; fi
    done
    fails 1 'No such file' 'a misspelt point' mkdir "$B/x@mondya"
    in_log monday
    fails 1 'No such file' 'a time before the history' mkdir "$B/x@2001-01-01T00:00:00Z"
    fails 1 Invalid 'no point' mkdir "$B/x@"
    fails 1 Invalid 'no name' mkdir "$B/@monday"
    fails 1 Invalid 'a point that is not UTF-8' mkdir "$B/x@"$'\xff'

    mkdir -p "$T/outside/x" && tar -C "$T/outside" -cf "$T/x.tar" x
    fails 1 'not permitted' 'cp makes no branch' cp -a "$S/monday" "$B/x"
    in_log 'mkdir branches/NAME@POINT'
    fails 11 'not permitted' '... nor does rsync' rsync -a "$S/monday/" "$B/x/"
    fails 2 'not permitted' '... nor tar' tar -C "$B" -xf "$T/x.tar"
    fails 1 'not permitted' '... nor mv' mv "$T/outside/x" "$B/x"
    fails 1 'not permitted' '... and cp makes no snapshot' cp -a "$T/outside/x" "$S/x"
    is "$(cd "$m" && echo branches/* snapshots/*)" 'branches/main branches/test snapshots/monday' \
        'nothing is left of the refusals'
}

describing() {
    local first last second
    touch -d '90 days ago' "$B/main" && pause
    mkdir "$S/z" "$S/y@monday" "$S/x" "$B/w" "$B/v@monday" "$B/u"
    outputs 'ls -t sorts snapshots by their creation' 'x y z monday' by_time "$S" monday x y z
    outputs '... and branches' 'u v w main' by_time "$B" main u v w
    outputs 'find sees no new one as old' "$B/main" \
        find "$S" "$B" -mindepth 1 -maxdepth 1 -mtime +30
    chmod 750 "$B/w" && echo more >>"$B/w/data/orders" && mv "$S/z" "$S/renamed"
    outputs '... not after chmod, a write or mv either' "$B/main" \
        find "$S" "$B" -mindepth 1 -maxdepth 1 -mtime +30
    touch "$B/w/new"
    outputs 'a new name in a branch changes its time' 'w u v' by_time "$B" u v w
    test "$(stat -c %W "$B/main/data")" = 0 ||
        outputs '... but not its birth' 'u v w' by_time "$B" --time=birth u v w

    outputs 'the parent' main attribute parent "$B/v"
    ok 'the fork can be entered' diff -r "$S/$(attribute fork "$B/v")" "$S/monday"
    is "$(attribute role "$B/main") $(attribute role "$B/v")" 'original copy' 'the roles'
    is "$(date -d "$(attribute created "$S/x")" +%s.%N)" "$(stat -c %.9Y "$S/x")" 'the creation'
    fails 1 'No such attribute' 'the first branch has no parent' attribute parent "$B/main"
    fails 1 'No such attribute' '... and a directory in it no role' attribute role "$B/main/data"
    outputs 'none is listed, so none is copied' '' getfattr -d -m - "$B/v" "$S/x"

    head -c 8M /dev/urandom >"$B/u/big"
    ok 'the own size has what was written' test "$(attribute own_size "$B/u")" -gt 8000000
    ok '... and not what is shared' test "$(attribute own_size "$B/v")" -lt 100000
    outputs '... a snapshot within the retention costs nothing' 0 attribute own_size "$S/x"

    read -r first last <<<"$(attribute span "$B/main")"
    ok 'both ends of the span can be entered' ls "$S/main@$first" "$S/main@$last"
    is_missing '... and what is before it can not' \
        "$S/main@$(date -ud "$first - 1 second" +%FT%T.%NZ)"
    read -r first last second _ <<<"$(attribute span "$B/v" | xargs)"
    ok 'a branch of an older state has two spans' ls "$S"/v@{"$first","$last","$second"}
    is_missing '... with a gap between them' \
        "$S/v@$(date -ud "$last + 0.01 seconds" +%FT%T.%NZ)"
}

# The restart has given the mount another process.
unmount() {
    local id
    id=$(json_of .pid pagefs status "$m") && adopt "$id"
    umount "$m" && wait_for 60 ended "$id" || bail 'the mount stays'
}

try_all() {
    B=$m/branches S=$m/snapshots
    export PAGEFS_VOLUME=$m
    mkdir "$S/empty"
    outputs "$1: a snapshot of a branch that was never written" '' ls "$S/empty"
    rmdir "$S/empty"
    mkdir -p "$T/small/data" && echo 1 >"$T/small/data/orders"
    ok 'while main is empty, cp makes an exact copy' cp -a "$T/small" "$B/copied"
    rm -r "$B/copied" && cp -a "$T/small/data" "$B/main"
    own_directories
    removing_branches
    making
    describing
}

m=$T/local
mkvol "$T/directory" && mount_vol "$T/directory" "$m" -o "supervise,log=$m.log" || bail 'no mount'
try_all local
unmount
mount_vol "$T/directory" "$m" -o branch=v || bail 'no mount'
outputs 'a mounted branch describes itself' main attribute parent "$m"
umount_vol "$m" && mount_vol "$T/directory" "$m" -o branch=v,isolate || bail 'no mount'
fails 1 'No such attribute' '... unless it is isolated' attribute parent "$m"
umount_vol "$m"

m=$T/served
served_plain_up && elsewhere served supervise || bail 'no served mount'
try_all served

# A mount may not see yet what another machine has written, so the pageserver checks, too.
mkdir "$B/shared" && find "$B/shared" -mindepth 1 -delete && unmount
elsewhere other branch=shared && echo late >"$T/other/file" && umount_vol "$T/other"
V=$v
says ENOTEMPTY 'the pageserver refuses a branch that another machine has filled' \
    control '{"op":"branch.delete","name":"shared","if_empty":true}'
elsewhere other branch=shared
outputs '... whose file stays' late cat "$T/other/file"
done_testing
