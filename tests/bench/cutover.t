#!/bin/bash
# The pause of `pagefs cutover --fence` under 200 transactions a second: from the source's last
# commit to a client's first one on the new server. As root:
#
#     PAGEFS_BIN=$PWD/build/gcc-release/bin tests/bench/cutover.t \
#         [ROWS [UNLOGGED_ROWS [LARGE_OBJECTS [TABLES]]]]
#
# Rows have 100 bytes, and large objects 10 kB. All that isn't streamed has to be copied.
. "$(dirname "$0")/../sh/lib.sh"
. "$(dirname "$0")/../sh/follow.sh"
. "$(dirname "$0")/../sh/apps/follow/cutover.sh"

rows() { echo "select n, repeat('x', 100) from generate_series(1, $1) n"; }
production "${logical[@]}" 'archive_mode = off' 'max_slot_wal_keep_size = 2GB'
sql "$port" "alter role app superuser; create table large as $(rows "${1-0}");
    create unlogged table cache (like large)"
seq -f 'create table t%.0f (id serial primary key);' "${4-0}" | quietly sql "$port" select -f -
quietly follow --logical "$url" || bail 'no follower'
trust_locally
quietly sql "$port" "insert into cache $(rows "${2-0}");
    select lo_from_bytea(0, repeat(md5(n::text), 320)::bytea) from generate_series(1, ${3-0}) n"

bench_start bank -R 200 -D n=0 -D life=1 -D "accounts=$accounts" "${scripts[@]}"
commit_first() {
    until test -S "$PGSOCKETS/.s.PGSQL.$new" && sql "$new" 'insert into moved values (2, 0, 0)'; do
        sleep 0.02
    done
}
spawn commit_first
client=$!
says 'is production' 'it takes over' cutover --fence || bail 'no cut-over'
wait "$client"
diag "$(grep pause <<<"$out"); for clients:" \
    "$(sql "$new" 'select max(at) - max(at) filter (where life = 1) from moved')"
end_all
