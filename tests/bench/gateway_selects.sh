# shellcheck shell=bash
# Selects through the gateway's port, and through PgBouncer in session mode. Both lead to the same
# server by its Unix socket, and take turns, so they differ only in how they pass bytes.

# shellcheck source=../sh/gateway_lib.sh
. "$here/../sh/gateway_lib.sh"
# shellcheck source=../sh/pgbouncer.sh
. "$here/../sh/pgbouncer.sh"

selects_pgbench() { "$PGBIN/pgbench" "$@" >"$T/pgbench.log" 2>&1 || die "$(<"$T/pgbench.log")"; }

cpu_ticks() { awk '{ sub(/.*\) /, ""); print $12 + $13 }' "/proc/$1/stat"; }

# selects_through ROW PID URL
selects_through() {
    local ticks selects
    ticks=$(cpu_ticks "$2")
    selects_pgbench -n -S -c 8 -j 2 -T "$seconds" "$3"
    ticks=$(($(cpu_ticks "$2") - ticks))
    selects=$(awk '/actually processed/ { print $6 + 0 }' "$T/pgbench.log")
    result "$1" "$(pgbench_tps)"
    note "        $(calc "$ticks * 1e6 / $(getconf CLK_TCK) / $selects") µs of its CPU for each"
}

case_gateway-selects() {
    local work=$T/selects url role socket round mode row
    command -v pgbouncer >/dev/null || die 'needs pgbouncer'
    mkdir "$work" && mkvol "$work/volume" && mount_vol "$work/volume" "$work/m" &&
        pg_init "$work/m/branches/main/pgdata" -N &&
        gateway_start --volume "$work/volume" --set autovacuum=off --set shared_buffers=256MB &&
        url=$(pagefs db create selects) || die 'no database from the gateway'
    selects_pgbench -q -i -s $((scale / 2)) "$url"

    # The server's own directory is closed to all but the gateway.
    socket=$work/.s.PGSQL.5432
    role=${url#*//}
    touch "$socket" && mount --bind "$T/run/${role%%:*}"/.s.PGSQL.5432 "$socket" &&
        bouncer_start "$url" "host=$work port=5432" || die 'no PgBouncer'
    wait_for 60 at_rest
    for ((round = 0; round < rounds; round++)); do
        for mode in disable require; do
            row=gateway-select
            test $mode = disable || row+=-tls
            selects_through $row "$gateway_pid" \
                "$(url_at "$url" "127.0.0.1:$PAGEFS_PG_PORT" sslmode=$mode)"
            system=pgbouncer selects_through $row "$bouncer" \
                "$(url_at "$url" "127.0.0.1:$bouncer_port" sslmode=$mode)"
        done
    done
    end_process TERM "$bouncer"
    umount "$socket" && pagefs db delete selects >/dev/null && gateway_stop TERM &&
        umount_vol "$work/m" && rm -rf "$work" "$T/gateway" || die 'the gateway does not end'
    unset PAGEFS_URL PAGEFS_CA PAGEFS_TOKEN
}
