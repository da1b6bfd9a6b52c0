# shellcheck shell=bash
# The clusters that cases share. Each is made once, in $progress, and copied to a system when a case
# first needs it there. One server runs at a time, at $port, on $cluster of $system.
#
#     tpcb     pgbench's tables
#     orders   a table that, unlike those, compresses no better than real data: to about a third
#     empty    nothing

port=54330
scale=${BENCH_SCALE:-20}         # 15 MB each; Postgres' default shared_buffers is 128 MB
orders=$((scale * 75000))        # rows, of 137 bytes
loaded_orders=$((scale * 25000)) # so many of them are copied, indexed and restored
orders_columns='id int, customer int, placed timestamp, amount numeric, status text, reference text,
    note text'

query() { sql $port "$1" || die "failed on $system: $1"; }

pgbench() {
    "$PGBIN/pgbench" -p $port "$@" >"$T/pgbench.log" 2>&1 || die "$(tail -n3 "$T/pgbench.log")"
}
pgbench_tps() { awk '/^tps/ { print $3 }' "$T/pgbench.log"; }

# timed SQL…: leaves in $took the seconds of these statements, without the start of their session
timed() {
    local statement options=()
    for statement; do options+=(-c "$statement"); done
    profiled "$PGBIN/psql" -p $port -XAtq -v ON_ERROR_STOP=1 -c '\timing on' "${options[@]}" \
        >"$T/timed.log" || die "failed on $system: $*"
    took=$(awk '/^Time: / { ms += $2 } END { print ms / 1000 }' "$T/timed.log")
}

# run_pgbench OPTION…: for $seconds; leaves $tps and $transactions
run_pgbench() {
    profiled pgbench -n -T "$seconds" -s "$scale" "$@"
    tps=$(pgbench_tps)
    transactions=$(awk '/actually processed/ { split($6, n, "/"); print n[1] }' "$T/pgbench.log")
}

# ---- what is in them -----------------------------------------------------------------------------

fill_empty() { :; }
fill_tpcb() { pgbench -q -i -s "$scale"; }
fill_orders() {
    local files=$progress/cluster.files
    install -d -o postgres "$files"
    query "CREATE TABLE orders ($orders_columns);
        INSERT INTO orders SELECT i, abs(hashint4(i) % $orders) + 1,
            timestamp '2020-01-01' + i * interval '7 s', abs(hashint4(-i) % 100000) * 0.01,
            (ARRAY['open', 'paid', 'shipped'])[i % 3 + 1], md5(i::text),
            'Leave it at the door of building ' || i % 997 FROM generate_series(1, $orders) i;
        ALTER TABLE orders ADD PRIMARY KEY (id)"
    query 'VACUUM (FREEZE, ANALYZE) orders'
    query "COPY (SELECT * FROM orders WHERE id <= $loaded_orders) TO '$files/orders'"
    query "CREATE SCHEMA dumped; CREATE TABLE dumped.a (LIKE orders INCLUDING ALL);
        CREATE TABLE dumped.b (LIKE orders INCLUDING ALL);
        INSERT INTO dumped.a SELECT * FROM orders WHERE id <= $loaded_orders / 2;
        INSERT INTO dumped.b SELECT * FROM orders WHERE id > $orders - $loaded_orders / 2"
    "$PGBIN/pg_dump" -p $port -n dumped -Fc -Z0 -f "$files/dump" || die 'pg_dump has failed'
    query 'SET client_min_messages = warning; DROP SCHEMA dumped CASCADE'
}

# make_cluster NAME
make_cluster() {
    local made=$progress/cluster.$1 draft=$T/draft
    local quick=(fsync=off wal_recycle=off min_wal_size=32MB "unix_socket_directories=$PGHOST")
    test ! -e "$made" || return 0
    run_initdb "$draft" -N || die 'initdb failed'
    # Autovacuum would come at random in runs this short, and so would the loading of LLVM.
    printf '%s\n' "listen_addresses = ''" 'autovacuum = off' 'jit = off' >>"$draft/postgresql.conf"
    pg_start "$draft" $port "${quick[@]}" wal_level=minimal max_wal_senders=0 ||
        die 'Postgres does not start'
    "fill_$1"
    pg_stop "$draft" && pg_start "$draft" $port "${quick[@]}" && pg_stop "$draft" &&
        mv "$draft" "$made" || die "the cluster $1 can't be made"
}

# ---- settings ------------------------------------------------------------------------------------

# settings_of SYSTEM CLUSTER: what is safe on a system other than pagefs, and helps
settings_of() {
    case $1 in
    btrfs*) printf '%s\n' wal_recycle=off wal_init_zero=off ;; # it never writes in place
    *) echo min_wal_size=1GB ;;                                # no commit waits for a new file
    esac
    test "$1" != btrfs-no-images || echo full_page_writes=off
    echo effective_io_concurrency=32 # these three as on pagefs: they help on any filesystem
    echo wal_writer_delay=10ms
    ! pg_since 18 || echo io_method=sync
    ! pg_since 14 || echo recovery_init_sync_method=syncfs
    # Most of TPC-B's WAL is whole pages there.
    [[ $2 = @(tpcb|large|sysbench) ]] && pg_since 15 && grep -qa LZ4_compress "$PGBIN/postgres" &&
        echo wal_compression=lz4
}

# tune DIR [OPTION…]: as a user of pagefs would
tune() {
    quietly pagefs pg tune --apply --ignore torn-pages \
        -V "$1" -D "${1##*/}" --pg-bindir "$PGBIN" "${@:2}" ||
        die "$1 can't be tuned"
}

# copy_cluster NAME DIR: with the settings of $system
copy_cluster() {
    local settings=$2/postgresql.auto.conf
    make_cluster "$1"
    cp -aT --sparse=never "$progress/cluster.$1/" "$2" || die "no copy in $2"
    echo "unix_socket_directories = '$PGHOST'" >>"$2/postgresql.conf"
    if [[ $system != *-defaults ]]; then
        if is_pagefs "$system"; then tune "$2"; else settings_of "$system" "$1" >>"$settings"; fi
    fi
    test -z "${BENCH_SETTINGS-}" || tr ' ' '\n' <<<"$BENCH_SETTINGS" >>"$settings"
    remark "Postgres $PGMAJOR on $system, cluster $1, has" \
        "$(sed "s/#.*//; s/[ ']//g" "$settings" | xargs | sed 's/^$/the defaults/')"
    sync -f "$2"
}

# A server that has run for a while has files of WAL to reuse, if it reuses them.
stock_wal() {
    local i
    test "$(query 'SHOW wal_recycle')" = on || return 0
    for ((i = 0; i < 4 + scale / 3; i++)); do
        query "SELECT FROM pg_create_restore_point('stock'), pg_switch_wal()" >/dev/null
    done
    query CHECKPOINT
}

# ---- two synchronous standbys --------------------------------------------------------------------

standbys_stream() {
    test "$(sql $port "SELECT count(*) FROM pg_stat_replication
        WHERE state = 'streaming' AND sync_state = 'quorum'")" = 2
}

make_standbys() {
    local i wire=$((pageserver_ports + 8))
    if test -z "${standbys_wire-}"; then
        spawn "$PAGEFS_TEST_TOOLS/slowwire" "$pageserver_delay" "$wire:$PGHOST/.s.PGSQL.$port"
        standbys_wire=$!
    fi
    for i in 1 2; do
        rm -rf "$cluster.$i"
        cp -a "$cluster" "$cluster.$i" && touch "$cluster.$i/standby.signal" || die 'no standby'
        echo "primary_conninfo = 'host=127.0.0.1 port=$wire'" >>"$cluster.$i/postgresql.conf"
    done
    printf '%s\n' "synchronous_standby_names = 'ANY 1 (*)'" >>"$cluster/postgresql.conf"
}

# ---- the server ----------------------------------------------------------------------------------

# start_server NAME [SETTING…]
start_server() {
    local new='' i
    cluster=${root[$system]}/$1
    if test ! -e "$cluster"; then
        new=yes
        copy_cluster "$1" "$cluster"
        test "$system" != standbys || make_standbys
    fi
    pg_start "$cluster" $port "${@:2}" || die "Postgres does not start on $cluster"
    if test "$system" = standbys; then
        for i in 1 2; do pg_start "$cluster.$i" $((port + i)) || die 'no standby'; done
        wait_for 60 standbys_stream || die 'the standbys do not follow'
    fi
    test -z "$new" || { stock_wal && settle; }
}

stop_server() {
    pg_stop "$cluster" || die "Postgres does not stop on $cluster"
    test "$system" != standbys || { pg_stop "$cluster.1" && pg_stop "$cluster.2"; } ||
        die 'a standby does not stop'
}

# All that was written is on the disk: the server's pages, then the filesystem's.
settle() {
    query CHECKPOINT
    sync -f "$cluster" "$T"
    test "$system" != served || wait_for 60 pageserver_has_all || die 'the pageserver is behind'
    ! is_pagefs "$system" || wait_for 60 at_rest
}

# Some machines drop cached pages that were idle while another system had its turn.
warm() { cat "$(sql "$1" 'show data_directory')"/base/*/* >/dev/null 2>&1; }

start_warm() {
    start_server "$@"
    warm $port
    settle
}
