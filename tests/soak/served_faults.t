#!/bin/bash
# soak: always
# Random faults against a served volume for SOAK_MINUTES: real processes, each in a network of its
# own. One machine commits to main all the time (ledger.py). Two others read it, as monitors do, and
# one of them takes snapshots and makes branches, also during the faults.
#
# The writer never sees an error, since nobody takes over; nothing acknowledged is lost; each
# snapshot and branch has what was acknowledged before it was asked for; readers never go back; and
# commits go on after each fault. No step is tried twice. SEED=n repeats the order of the faults.
. "$(dirname "$0")/../sh/lib.sh"
. "$top/tests/sh/quorum.sh"
. "$top/tests/sh/served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq python3

choose_seed
end=$((SECONDS + ${SOAK_MINUTES:-30} * 60))
test "${SOAK_MINUTES:-30}" -ge 30 || shortened "$SOAK_MINUTES minutes of 30"
small=memtable=1,flush_journal=2
ledger=(python3 "$top/tests/soak/ledger.py")
declare -A count=() monitor=()

give_up() {
    diag "$(cat "$T/wrong" 2>/dev/null; tail -n15 "$T"/{a,b,w1,w2,r1,r2}.log 2>/dev/null)"
    bail "$1"
}
acked() { readlink "$T/acked"; }

# ---- machines and their programs -----------------------------------------------------------------

# client COMMAND…: it must not end by itself. Its id is in $!.
client() {
    "$@" </dev/null >>"$T/wrong" 2>&1 &
    adopt "$!"
    disown
}
machine() { # NAME [OPTIONS]
    mount_in=(nsenter --net="/run/netns/$nets-$1")
    elsewhere "$@"
}
start_writer() { # NAME
    writer=$1
    machine "$writer" "branch=main,supervise,$small" || return
    client "${ledger[@]}" write "$T/$writer" "$T/acked"
    committer=$!
}
start_readers() {
    machine r1 && machine r2 ro,branch=main || return
    client "${ledger[@]}" watch "$T/r1/branches/main"
    monitor[r1]=$!
    client "${ledger[@]}" watch "$T/r2"
    monitor[r2]=$!
}
# A supervisor may start another process while it is being killed.
is_emptied() {
    local ids
    mapfile -t ids < <(ip netns pids "$nets-$1")
    test ${#ids[@]} = 0 || { end_process KILL "${ids[@]}" && false; }
}
# The program is killed first, so that it reports no error of the dying mount.
kill_machine() { # NAME PROGRAM
    kill -KILL "$2" && wait_for 120 is_emptied "$1" && wait_for 120 ended "$2" &&
        umount -l "$T/$1" && rm -r "$T/$1".state.*
}
start_pageserver() {
    mv "$T/$1.log" "$T/$1.before" 2>/dev/null
    several_start "$1"
}
other_than() { test "$1" = w1 && echo w2 || echo w1; }

# ---- "now" ---------------------------------------------------------------------------------------

# now_is_complete snapshot|branch NAME: exit code 2 if the command has refused.
now_is_complete() {
    local least dir=$T/r1/snapshots/$2
    least=$(acked)
    test "$1" = snapshot || dir=$T/r1/branches/$2
    pagefs "$1" create "$2" -V "$T/r1" >"$T/$2.said" 2>&1 || return 2
    "${ledger[@]}" check "$dir" "$least" >>"$T/wrong" 2>&1 || return 1
    echo "$1" >>"$T/nows"
    pagefs "$1" delete "$2" -V "$T/r1" >>"$T/refused" 2>&1
    rm "$T/$2.said"
}
ask_for_now() {
    local kinds=(snapshot branch)
    now_is_complete "${kinds[round % 2]}" "during$round" &
    asker=$!
}
# During a fault a command may refuse.
answered() { wait "$asker" || { test $? = 2 && cat "$T/during$round.said" >>"$T/refused"; }; }

# ---- faults --------------------------------------------------------------------------------------

pid_of() {
    case $1 in
    sk?) echo "${sk_pid[${1#sk}]}" ;;
    a | b) echo "${pid[$1]}" ;;
    *) served_pid "$1" ;;
    esac
}
harm() { # HOW NAME
    case $1 in
    kill) end_process KILL "$(pid_of "$2")" ;;
    pause) hang "$(pid_of "$2")" "$T/store" ;;
    cut) cut_off "$2" ;;
    esac
}
heal() {
    case $1:$2 in
    kill:sk?) sk_start "${2#sk}" --reserve 64M ;;
    kill:*) start_pageserver "$2" ;;
    pause:*) kill -CONT "$(pid_of "$2")" ;;
    cut:*) join_again "$2" ;;
    esac
}

# One to three processes are killed, paused or cut off, for up to 25 seconds.
fault_of_processes() {
    local hows=(kill pause cut) times=(0.2 1 2 3 6 12 25) all=(sk1 sk2 sk3 a b "$writer" r1 r2)
    local -A how=()
    local name n
    for ((n = RANDOM % 3; n >= 0; n--)); do
        name=${all[RANDOM % ${#all[@]}]}
        how[$name]=${hows[RANDOM % 3]}
        [[ ${how[$name]}:$name != kill:[wr]? ]] || how[$name]=pause
    done
    for name in "${!how[@]}"; do
        what+=" ${how[$name]}:$name" count[${how[$name]}]=$((${count[${how[$name]}]-0} + 1))
        harm "${how[$name]}" "$name" || return
    done
    ask_for_now
    sleep "${times[RANDOM % ${#times[@]}]}"
    for name in "${!how[@]}"; do heal "${how[$name]}" "$name" || return; done
    answered
}

# The writer's machine dies. Another mounts the branch, without takeover.
dead_writer() {
    kill_machine "$writer" "$committer" && now_is_complete snapshot "dead$round" &&
        start_writer "$(other_than "$writer")"
}

# The writer's process is replaced, or dies and is started again, while its program goes on.
restart() {
    ask_for_now
    if ((RANDOM % 2)); then pagefs restart -V "$T/$writer"; else harm kill "$writer"; fi && answered
}

everything_killed() {
    local name
    harm kill a && harm kill b && sleep 2 && kill_machine "$writer" "$committer" || return
    for name in sk1 sk2 sk3; do harm kill "$name" || return; done
    kill_machine r1 "${monitor[r1]}" && kill_machine r2 "${monitor[r2]}" || return
    for name in sk1 sk2 sk3 a b; do heal kill "$name" || return; done
    wait_for 120 grep -q 'is served at' "$T/a.log" "$T/b.log" && start_readers &&
        now_is_complete snapshot "killed$round" && start_writer "$writer"
}

# A safekeeper loses its disk, and is taken back. Then commits depend on it.
wiped_safekeeper() {
    local i=$((RANDOM % 3 + 1)) code
    what+=" sk$i"
    harm kill "sk$i" && rm -r "${sk_dir[$i]}/data" && heal kill "sk$i" || return
    ask_for_now
    pagefs safekeeper replace "$i" "${sk_address[$i]}" -V "$T/r1" && answered || return
    harm kill "sk$((i % 3 + 1))" && commits_go_on
    code=$?
    heal kill "sk$((i % 3 + 1))" && return "$code"
}

# A branch is reset on one machine, and written on another as soon as the command has returned.
reset_elsewhere() {
    local name=dev$round
    pagefs branch create "$name" -V "$T/r1" && test -e "$T/r1/branches/$name/log" &&
        pagefs branch reset "$name" -V "$T/$writer" --discard || return
    echo "$round" | dd of="$T/r1/branches/$name/new" conv=fsync status=none &&
        test "$(pagefs cat "$name:new" -V "$T/$writer")" = "$round" &&
        pagefs branch delete "$name" -V "$T/r1"
}

has_more_than() { test "$(acked)" -gt "$1" || test -s "$T/wrong"; }
commits_go_on() { wait_for 120 has_more_than $(($(acked) + 10)) && test ! -s "$T/wrong"; }
all_is_well() {
    commits_go_on && now_is_complete snapshot "after$round" &&
        alive "$committer" && alive "${monitor[r1]}" && alive "${monitor[r2]}"
}

# ---- the run -------------------------------------------------------------------------------------

networks_up sk1 sk2 sk3 a b w1 w2 r1 r2 || skip_all 'needs network namespaces'
sk_extra=(--trim) ps_extra=(-o "$small")
several_up a b || bail 'no volume, or no safekeepers'
start_pageserver a
wait_for 60 serves a 0 || give_up 'no pageserver'
start_pageserver b
ln -s 0 "$T/acked" && touch "$T/refused"
start_writer w1 && commits_go_on && start_readers || give_up 'no mounts'
pagefs retention --time 5min -V "$T/w1" >"$T/.out"

faults=(fault_of_processes{,,,,,,,} dead_writer restart{,} everything_killed wiped_safekeeper
    reset_elsewhere)
for ((round = 1; SECONDS < end; round++)); do
    fault=${faults[RANDOM % ${#faults[@]}]}
    what=$fault count[$fault]=$((${count[$fault]-0} + 1))
    "$fault" >"$T/fault.out" 2>&1 && all_is_well >>"$T/fault.out" 2>&1 ||
        give_up "$what: $(cat "$T/fault.out" "$T"/*"$round.said" 2>/dev/null)"
    pass "$what"
done

kill_machine "$writer" "$committer"
ok 'a machine that has nothing mounts the branch' machine "$(other_than "$writer")" branch=main
ok '... and it has all commits' "${ledger[@]}" check "$T/$(other_than "$writer")" "$(acked)"
kill_machine r1 "${monitor[r1]}" && kill_machine r2 "${monitor[r2]}"
umount_vol "$T/$(other_than "$writer")"
diag "$(acked) commits; $(wc -l <"$T/nows") snapshots and branches were complete"
diag "$(for what in "${!count[@]}"; do echo "${count[$what]} $what"; done | sort -k2)"
diag "commands that refused during a fault: $(grep -c '^pagefs' "$T/refused")"
diag "$(grep '^pagefs' "$T/refused" | sed 's/[0-9]\+/N/g' | sort | uniq -c)"
done_testing
