#!/bin/bash
# pagefs export --update copies only what has changed, and gives the same files as a new export.
# tier: full
. "$(dirname "$0")/../../lib.sh"
need_postgres
need rsync jq

m=$T/m out_dir=$T/out port=$(free_port) other=$(free_port)
export PAGEFS_VOLUME=$m
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main && pg_init "$m/data" -N --wal-segsize=1 &&
    install -do postgres "$m/space" "$m/gone" && pg_start "$m/data" "$port" autovacuum=off ||
    bail 'no server'
q() { quietly sql "$port" "$1"; }
q "create tablespace space location '$m/space'" && q "create tablespace gone location '$m/gone'" &&
    q "create table big as select n, repeat('x', 500) from generate_series(1, 60000) n;
    create index on big (n); create table shrinks as table big limit 9000;
    create table far tablespace space as table shrinks; create table dropped as table shrinks;
    create table doomed tablespace gone as select 1; checkpoint" || bail 'no data'
big=$(sql "$port" "select pg_relation_filepath('big')")

# The oracle is a new export of the same state. Only the server's own marks may differ.
is_as_new() { # OPTION…
    rm -rf "$T/new" && pagefs export "$1" "$T/new" "${@:2}" &&
        diff -r -x .pagefs-export -x 'pagefs*' "$T/new" "$out_dir"
}
# A page that no transaction changes gets a mark in the export, which a copy of it would remove.
middle=$((2000 * 8192 + 8000))
mark() {
    touch -r "$out_dir/data/$big" "$T/time" && flip "$out_dir/data/$big" "$middle" &&
        touch -r "$T/time" "$out_dir/data/$big"
}
has_mark() { test "$(cmp -l "$m/data/$big" "$out_dir/data/$big" | wc -l)" = 1; }

ok 'the first export may have --update' pagefs export main "$out_dir" --update
fails 1 'earlier export: add --update' 'the next one needs it' pagefs export main "$out_dir"
mark
q "update big set repeat = 'y' where n in (1, 59999); update far set n = -n where n < 50;
    drop table dropped, doomed; create table added as table far;
    delete from shrinks where n > 10" &&
    q 'drop tablespace gone' && q 'vacuum shrinks' && q 'vacuum full far' &&
    q 'insert into shrinks table added limit 100; checkpoint'
pg_stop "$m/data"
ok 'an update after many kinds of change' pagefs export main "$out_dir" --update --original
ok "... doesn't copy the pages of a table that haven't changed" has_mark
mark
ok '... and has the files of a new export' is_as_new main --original

# Not all growth is written: Postgres 16 extends a table by fallocate(), after a truncation too.
file=$m/data/base/1/1259_spare
head -c 1M /dev/urandom >"$file" && chown postgres "$file" &&
    quietly pagefs snapshot create before &&
    quietly pagefs export main "$out_dir" --update --original
truncate -s 20000 "$file" && truncate -s 1M "$file"
quietly pagefs export main "$out_dir" --update --original
ok 'a file that was cut off and extended gets its zeros' \
    cmp "$file" "$out_dir/data/base/1/1259_spare"
quietly pagefs export before "$out_dir" --update --original
ok '... and an update can go back in time' is_as_new before --original
rm "$file"

# ---- without the earlier state -------------------------------------------------------------------

quietly pagefs branch create side && quietly pagefs export side "$out_dir" --update && mark &&
    quietly pagefs branch delete side || bail 'no export of a branch'
tells 0 'all files are compared' 'if the earlier state is gone, all is compared' \
    pagefs export main "$out_dir" --update --original
ok '... which finds any difference' is_as_new main --original

# ---- refusals ------------------------------------------------------------------------------------

pg_start "$out_dir/data" "$other"
outputs 'the result runs' '60000|110' \
    sql "$other" 'select (select count(*) from big), count(*) from shrinks'
pg_stop "$out_dir/data"
fails 1 'a server has run' '... and is not overwritten then' pagefs export main "$out_dir" --update
mkvol "$T/v2" && mount_vol "$T/v2" "$T/m2" -o branch=main && pg_init "$T/m2/data" --wal-segsize=1
fails 1 'another cluster' "nor is another cluster's export" \
    pagefs export -V "$T/m2" main "$T/new" --update
done_testing
