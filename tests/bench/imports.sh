# shellcheck shell=bash
# The first import, from a file to a volume that is unmounted again. The systems are:
#
#     pagefs   `pagefs import` into a new directory
#     dev      `pagefs dev init`, which also starts a server
#     store    `pagefs import` into the bucket of bucket_commits.sh, at 30 ms
#     ext4     pg_restore -j or psql -f into a running server with default settings, and then
#              the same vacuum; or cp -a and sync
#
# Each database has 2.8 million orders with two indexes: "many" in four tables, beside 300 small
# ones, and "one" in a single table.

# add_orders TABLE ROWS
add_orders() {
    echo "CREATE TABLE $1 ($orders_columns);
        INSERT INTO $1 SELECT i, abs(hashint4(i) % $2) + 1,
            timestamp '2020-01-01' + i * interval '7 s', abs(hashint4(-i) % 100000) * 0.01,
            (ARRAY['open', 'paid', 'shipped'])[i % 3 + 1], md5('$1' || i),
            'Leave it at the door of building ' || i % 997 FROM generate_series(1, $2) i;
        ALTER TABLE $1 ADD PRIMARY KEY (id); CREATE INDEX ON $1 (customer);"
}

# make_dumps NAME: reads the statements that fill the database.
make_dumps() {
    "$PGBIN/psql" -p $port -Xq -v ON_ERROR_STOP=1 -f - -c 'VACUUM (FREEZE, ANALYZE)' &&
        "$PGBIN/pg_dump" -p $port -Fc -f "$progress/$1.custom" &&
        "$PGBIN/pg_dump" -p $port -f "$progress/$1.plain" || die 'no dumps'
}
fill_many() {
    local i
    for i in {1..304}; do add_orders "orders$i" $((i <= 4 ? 700000 : 100)); done | make_dumps many
}
fill_one() { add_orders orders1 2800000 | make_dumps one; }

# time_import ROW COMMAND…
time_import() {
    local start
    sync -f "$T"
    start=$(now_ns)
    quietly "${@:2}" || die "failed: ${*:2}"
    result "$1" "$(seconds_from "$start")"
}

load_custom() { "$PGBIN/pg_restore" -p $port -d postgres -j "$(nproc)" "$1"; }
load_plain() { "$PGBIN/psql" -p $port -Xq -v ON_ERROR_STOP=1 -f "$1"; }
load_and_vacuum() { "load_$1" "$2" && "$PGBIN/vacuumdb" -p $port -qFz -j "$(nproc)"; }
copy_and_sync() { cp -a "$1" "$2" && sync -f "$2"; }

# import_on_ext4 DATABASE FORMAT
import_on_ext4() {
    local system=ext4
    cluster=$T/imported
    if test "$2" = cluster; then
        time_import "import-$1-$2" copy_and_sync "$progress/cluster.$1" "$cluster"
    else
        system=ext4-defaults copy_cluster empty "$cluster"
        pg_start "$cluster" $port || die 'Postgres does not start'
        time_import "import-$1-$2" load_and_vacuum "$2" "$progress/$1.$2"
        pg_stop "$cluster" immediate
    fi
    rm -rf "$cluster"
}

# import_into SYSTEM DATABASE FORMAT
import_into() {
    local system=$1 row=import-$2-$3 source=$progress/$2.$3
    local -x PAGEFS_DEV_DIR=$T/imported
    test "$3" != cluster || source=$progress/cluster.$2
    case $system in
    pagefs) time_import "$row" pagefs import --pg-bindir "$PGBIN" "$source" "$T/imported" ;;
    dev)
        time_import "$row" env -C "$T" pagefs dev init --pg-bindir "$PGBIN" "$source"
        quietly env -C "$T" pagefs dev stop || die 'the project stays'
        ;;
    store)
        pagefs init -q "s3://plain/$row-$round" || die 'no volume in S3'
        time_import "$row" pagefs import --pg-bindir "$PGBIN" "$source" "s3://plain/$row-$round"
        remove_objects "$row-$round/"
        ;;
    esac
    rm -rf "$T/imported"
}

# copy_table_file: the largest file of a cluster, onto a mount that stays.
copy_table_file() {
    local file system
    file=$(find "$progress/cluster.one/base" -size +300M)
    for system in pagefs ext4; do
        begin_load
        time_import import-cp dd if="$file" of="$load_place/file" bs=128K conv=fsync status=none
        end_load
    done
}

case_import() {
    local -x AWS_ENDPOINT_URL_S3=http://127.0.0.1:$((bucket_port + 1))
    local -x AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=secret
    local round database format
    start_slow_store 30 100
    make_cluster many && make_cluster one
    for ((round = 1; round <= rounds; round++)); do
        for database in many one; do
            for format in custom plain cluster; do
                import_on_ext4 $database $format
                import_into pagefs $database $format
            done
            import_into dev $database custom
            import_into store $database custom
        done
        copy_table_file
    done
    end_process TERM "${store_pids[@]}"
}
