#!/bin/bash
# tier: full
# Two pageservers of a volume in object storage, one of which stands by: whichever has the volume is
# killed, hangs or is ended, the other takes over, and a Postgres on a mount elsewhere goes on
# without an error.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../bank.sh"
need_postgres
need pagefs-safekeeper pagefs-pageserver jq setpriv

choose_seed
port=$(free_port)

goes_on() { wait_for 120 more_acked $(($(acked) + 20)); }

# ---- one serves, one stands by -------------------------------------------------------------------

several_up a b || bail 'no volume, or no safekeepers'
mkvol "$T/dir" || bail 'no volume'
fails 2 'standby: .* object storage' 'none stands by for a volume in a directory' \
    pagefs-pageserver "$T/dir" -o standby
fails 1 'standby: only for pagefs-pageserver' '... nor does a mount' \
    mount.pagefs "$store" "$T" -o standby

several_start a
ok 'one serves the volume' wait_for 60 serves a 0 || bail "$(<"$T/a.log")"
several_start b
ok 'another stands by' wait_for 60 stands_by b 0
ok 'a mount elsewhere' elsewhere m branch=main,memtable=2,flush_journal=16,block_cache=8 ||
    bail "$(tail -n5 "$T/m.log")"
ok '... holds a cluster' pg_init "$T/m" --data-checksums || bail 'no cluster'
ok '... which starts' pg_start "$T/m" "$port" "${settings[@]}" || bail 'no server'
bank_make || bail 'no tables'
ok 'money moves' bank_open || bail "$(<"$T/pgbench.log")"
is "$(times b 'is served at')" 0 'the other waits'

# ---- each takes over from the other --------------------------------------------------------------

none_away() { pagefs cluster status -jV "$T/m" | jq -e 'all(.pageservers[]; .away | not)'; }
now=a next=b
for how in KILL STOP TERM; do
    before=$(times $next 'is served at')
    stood=$(times $now 'standing by while')
    if test "$how" = STOP; then
        hang "${pid[$now]}" "$T/store"
        ok 'a new mount waits for the takeover' elsewhere late ro,branch=main
        umount_vol "$T/late"
    else
        kill -"$how" "${pid[$now]}"
    fi
    ok "$how: the other takes over" wait_for 60 serves $next "$before" || diag "$(<"$T/$next.log")"
    ok '... branches can be made' mkdir "$T/m/.pagefs/branches/$how"
    ok '... money moves on' goes_on
    if test "$how" = STOP; then
        kill -CONT "${pid[$now]}"
    else
        ok '... the process has ended' wait_for 60 ended "${pid[$now]}"
        several_start $now
    fi
    ok '... the first stands by' wait_for 60 stands_by $now "$stood"
    ok '... which the mount shows' wait_for 60 none_away
    ok '... without an error' load_runs || diag "$(tail -n5 "$T/pgbench.log" "$T/m.log")"
    last=$now now=$next next=$last
done
is "$(pagefs status -jV "$T/$now" | jq -c '[.pid, (.problems | any(.kind == "fenced"))]')" \
    "[${pid[$now]},false]" 'the one that was fenced has the volume again, and that problem no more'
kill "${pid[$next]}"
wait "${pid[$next]}"
is $? 0 'one that stands by ends when told to'

bank_close
no_money_lost 'at last'
all_moves_there 'at last'
ok 'pg_amcheck' amcheck
ok 'Postgres stops' pg_stop "$T/m"
is "$(cd "$T/m/.pagefs/branches" && echo *)" 'KILL STOP TERM main' 'all branches are there'
umount_vol "$T/m"
ok 'the pageserver ends when told to' end_process TERM "${pid[$now]}"
ok 'the volume is clean' pagefs check "$store"
done_testing
