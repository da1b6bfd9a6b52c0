#!/bin/bash
# tier: full
# A command that pagefs suggests works on the same volume when it is pasted into a shell that has
# another directory and another default volume.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need_postgres
v="$T/it's \$mine" m=$T/m other=$T/other
mkvol "$v" && mount_vol "$v" "$m" && mkvol "$other" || bail 'no volumes'
port=$(free_port)
pg_init "$m/branches/main/data" -N && pg_start "$m/branches/main/data" "$port" || bail 'no server'
sql "$port" 'create table orders (id int primary key); insert into orders values (1), (2), (3)'
quietly pagefs snapshot create full -V "$v"
rows() { sql "$port" 'select count(*) from orders'; }

# paste_from TEXT REGEX: run the command that the expression's first group finds in the text.
paste_from() {
    [[ $1 =~ $2 ]] || { diag "no such command in: $1" && return 1; }
    (cd / && PAGEFS_VOLUME=$other bash -c "${BASH_REMATCH[1]}" >"$T/.pasted" 2>&1) ||
        { diag "$(<"$T/.pasted")" && return 1; }
}
to_line_end=$'[^\n]*'
cd "$m" || exit # the only thing that chooses the volume

sql "$port" 'delete from orders'
run pagefs bisect --since full 'select count(*) from orders'
ok "bisect's pg diff" paste_from "$out" "(pagefs pg diff$to_line_end)"
ok "bisect's undo" paste_from "$out" "(pagefs undo$to_line_end)"
outputs '... brings the rows back' 3 rows

# A later row takes a deleted one's key, so the undo offers to take that back, too.
xid=$(sql "$port" 'with d as (delete from orders) select txid_current()')
sql "$port" 'insert into orders values (1)'
cd "$T" || exit
run pagefs pg undo "$xid" --apply -V m
ok "undo's advice, after a relative path" paste_from "$out$err" "(pagefs undo $to_line_end)"
outputs '... takes the later row back' 2 rows

cd "$m" || exit
quietly pagefs branch create 'dev; false'
run pagefs undo "$xid" --branch 'dev; false' --apply
ok 'a command in an error' paste_from "$err" '(pagefs pg start[^`]*)'
adopt "$(head -n1 "$m/branches/dev; false/data/postmaster.pid")"
ok '... starts the server' pagefs pg stop 'dev; false' -m immediate

side_port=$(free_port)
quietly pagefs branch create side && quietly pagefs pg start side --port "$side_port"
adopt "$(head -n1 "$m/branches/side/data/postmaster.pid")"
sql "$side_port" 'create table gone ()' && sql "$side_port" 'drop table gone'
run pagefs pg recover full --table nope --branch side
paste_from "$err" '(pagefs pg log[^`]*)'
like "$(<"$T/.pasted")" 'DROP TABLE' "a hint lists the transactions of the command's branch"
PAGEFS_DELEGATED=1 ok "the arguments from a mount of 0.8" pagefs pg stop --copy -V "$v" -- side

mkdir "$T/store" && quietly pagefs backup create "$other" "file://$T/store"
like "$(cd "$T" && pagefs backup restore "file://$T/store" restored)" "mount.pagefs $T/restored " \
    'a relative path is printed whole'

touch "$m/branches/dev; false/later"
run pagefs branch reset 'dev; false' full
ok 'a corrected command line' paste_from "$err" "did you mean: ($to_line_end)"
ok '... resets the branch' test ! -e "$m/branches/dev; false/later"
is "$(pagefs branch list -H -V "$other" | cut -f1)" main 'the other volume is untouched'

cd / && pg_stop "$m/branches/main/data" && umount_vol "$m"
done_testing
