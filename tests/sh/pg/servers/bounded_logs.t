#!/bin/bash
# tier: full
# The logs of servers and mounts stay bounded, and keep their newest lines whole and in order.
. "$(dirname "$0")/../../lib.sh"
need_postgres

m=$T/m port=$(free_port)
export PAGEFS_VOLUME=$T/v
is_bounded() { test "$(stat -c %s "$1")" -le $((32 << 20)); }
fill() { head -n 3000000 < <(yes 'an old line') >>"$1"; }

fill "$T/log"
mkvol "$T/v" && mount_vol "$T/v" "$m" -o "branch=main,log=$T/log" &&
    pg_init "$m/data" -N --wal-segsize=1 && quietly pagefs branch create dev || bail 'no cluster'
ok "a mount's log is trimmed" is_bounded "$T/log"
is "$(head -n1 "$T/log")" 'an old line' '... at the start of a line'
like "$(tail "$T/log")" 'is mounted on' '... and goes on'

for branch in main dev; do
    data=$m/.pagefs/branches/$branch/data
    log=$data/pagefs-postgres.log
    fill "$log" && chown postgres "$log"
    quietly pagefs pg start $branch -p "$port" || bail 'no server'
    adopt "$(head -n1 "$data/postmaster.pid")"
    ok "$branch: a start trims the server's log" is_bounded "$log"
    sql "$port" "do \$\$ begin for n in 1..400 loop
        raise log 'line % %', n, repeat('x', 60000); end loop; end \$\$"
    ok '... and so does the mount while it runs' wait_for 30 is_bounded "$log"
    is "$(grep -aoP 'LOG: +line \K\d+' "$log" | tail -n250 | xargs)" "$(seq -s' ' 151 400)" \
        '... which keeps the newest lines'
    quietly pagefs pg stop $branch
    like "$(tail -n1 "$log")" 'is shut down' '... and the server appends to them'
    is "$(tr -dc '\0' <"$log" | wc -c)" 0 '... without a hole'
done
umount_vol "$m"

pg_init "$T/source" -N && pg_start "$T/source" "$port" full_page_writes=on &&
    quietly pagefs follow "host=$PGSOCKETS port=$port user=postgres" "$T/f" || bail 'no follower'
for log in log server/pagefs-postgres.log; do
    fill "$T/f.follow/$log"
    ok "a follower trims its $log" wait_for 30 is_bounded "$T/f.follow/$log"
done
quietly pagefs unfollow "$T/f"
pg_stop "$T/source"
done_testing
