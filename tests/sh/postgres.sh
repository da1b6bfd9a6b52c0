# shellcheck shell=bash
# Postgres servers for the shell tests. Sourced by lib.sh.

newest_debians() { printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n1; }

# show_only SOURCE DIR: in the test's own mount namespace, DIR has only PGMAJOR, and that is SOURCE.
show_only() {
    local shown=$T/shown
    mkdir "$shown" && mount -t tmpfs -o mode=755 tmpfs "$shown" && mkdir "$shown/$PGMAJOR" &&
        mount --rbind "$1" "$shown/$PGMAJOR" && mount --move "$shown" "$2" && rmdir "$shown"
}

# Show the installation of PGBIN where Debian would have it, and no other. There pagefs finds it,
# and the user postgres can reach it. A psql before 15 prints only the last result of a query with
# several statements, so Debian's takes its place.
show_as_debians() {
    local share=$PGBIN/../../../../share/postgresql/$PGMAJOR # of an unpacked Debian package
    need_namespace
    { pg_since 15 || mount --bind "$(newest_debians)/psql" "$PGBIN/psql"; } &&
        { test ! -d "$share" || show_only "$share" /usr/share/postgresql; } &&
        show_only "$PGBIN/.." /usr/lib/postgresql &&
        PGBIN=/usr/lib/postgresql/$PGMAJOR/bin
}

# The one in the directory PGBIN, or else the newest that Debian has installed. Sets PGBIN, and
# PGMAJOR to its version.
need_postgres() {
    need_mounts
    need runuser
    PGBIN=${PGBIN:-$(newest_debians)}
    test -x "$PGBIN/postgres" || skip_all "needs PostgreSQL in $PGBIN"
    PGMAJOR=$("$PGBIN/postgres" --version | sed -E 's/[^0-9]*([0-9]+).*/\1/')
    [[ $PGBIN = /usr/lib/postgresql/* ]] || show_as_debians || bail "can't use $PGBIN"
    PGSOCKETS=$T/sockets PGLOGS=$T/pglogs
    mkdir -p "$PGSOCKETS" "$PGLOGS"
    chown postgres "$PGSOCKETS" "$PGLOGS"
    export PGHOST=$PGSOCKETS PGUSER=postgres PGDATABASE=postgres
}

# unpacked_postgres VERSION: where tests/fetch-postgres.sh puts the programs of Debian's release.
unpacked_postgres() {
    echo "${POSTGRES_DIR:-/var/cache/pagefs-tests}/postgres-$1/usr/lib/postgresql/$1/bin"
}

# choose_postgres_since VERSION, before need_postgres: that one, if PGBIN is older.
choose_postgres_since() {
    local major
    major=$("${PGBIN:-$(newest_debians)}/postgres" --version | sed -E 's/[^0-9]*([0-9]+).*/\1/')
    test "${major:-0}" -lt "$1" || return 0
    PGBIN=$(unpacked_postgres "$1")
    test -x "$PGBIN/postgres" || skip_all "needs tests/fetch-postgres.sh $1"
}

# pg_since VERSION: the server is of that version, or a later one.
pg_since() { test "$PGMAJOR" -ge "$1"; }

has_lazy_redo() { pg_since 14 && ! pg_since 20; }
as_postgres() { (cd "$T" && runuser -u postgres -- "$@"); }

run_initdb() { # DIR OPTION…
    mkdir -p "$1" && chown postgres "$1" && chmod 700 "$1" &&
        as_postgres "$PGBIN/initdb" -A trust -E UTF8 --locale=C -D "$@" >"$T/initdb.log" 2>&1 ||
        { diag "$(<"$T/initdb.log")" && return 1; }
}

# The same by a copy of what initdb has made before with these options, in any test of this build.
copy_initdb() {
    local all=$TEST_LOGS/../initdb made draft
    made=$all/$PGMAJOR-$(stat -Lc "%s %Y ${*:2}" "$PGBIN/postgres" | md5sum | cut -c-16)
    if test ! -d "$made"; then
        run_initdb "$T/.initdb" "${@:2}" && mkdir -p "$all" && draft=$(mktemp -d "$made.XXXX") &&
            mv -T "$T/.initdb" "$draft" || return
        mv -T "$draft" "$made" 2>/dev/null || rm -r "$draft" # another test was faster
    fi
    mkdir -p "$1" && cp -rT --preserve=mode,ownership "$made" "$1"
}

# pg_init DIR [OPTION of initdb…]: a cluster in DIR itself, with the settings that suit pagefs.
# With -N it is a copy, which costs a third, but has the same system identifier as other copies.
pg_init() {
    local dir=$1
    if [[ " ${*:2} " =~ \ (-N|--no-sync)\  && ${*:2} != */* && -n ${TEST_LOGS-} ]]; then
        copy_initdb "$@" || return
    else
        run_initdb "$@" || return
    fi
    printf '%s\n' >>"$dir/postgresql.conf" "listen_addresses = ''" \
        "unix_socket_directories = '$PGSOCKETS'" 'wal_recycle = off' 'wal_init_zero = off' \
        'full_page_writes = off'
    pg_since 14 || echo 'password_encryption = scram-sha-256' >>"$dir/postgresql.conf"
}

# pg_start DIR PORT [SETTING=VALUE…]; its log is $PGLOGS/PORT.log
pg_start() {
    local dir=$1 port=$2 setting options="-p $2"
    shift 2
    for setting in "$@"; do
        options+=" -c $setting"
    done
    if ! as_postgres "$PGBIN/pg_ctl" start -w -t 180 -D "$dir" -l "$PGLOGS/$port.log" \
        -o "$options" >"$T/pg_ctl.log" 2>&1 </dev/null; then
        diag "$(<"$T/pg_ctl.log")"
        diag "$(tail -n20 "$PGLOGS/$port.log")"
        return 1
    fi
    adopt "$(head -n1 "$dir/postmaster.pid")"
}

# pg_stop DIR [smart|fast|immediate]
pg_stop() {
    as_postgres "$PGBIN/pg_ctl" stop -w -t 180 -D "$1" -m "${2-fast}" >"$T/pg_ctl.log" 2>&1 ||
        { diag "$(<"$T/pg_ctl.log")" && return 1; }
}

# pg_kill9 ID: the server whose postmaster that is (the first line of postmaster.pid), as a power
# cut would end it: none of its processes does anything more.
pg_kill9() {
    local family
    kill -STOP "$1" 2>/dev/null # or it may start a process that isn't in the list
    mapfile -t family < <(pgrep -P "$1")
    end_process KILL "$1" "${family[@]}" && wait_for 60 gone "$1"
}

# sql PORT QUERY [OPTION of psql…]: prints what it answers, bare.
sql() {
    local port=$1 query=$2
    shift 2
    "$PGBIN/psql" -p "$port" -XAtq -v ON_ERROR_STOP=1 "$@" -c "$query"
}

# tpcb_adds_up PORT: "t" if each of pgbench's transactions there is whole or not there at all.
tpcb_adds_up() {
    sql "$1" 'select (select sum(abalance) from pgbench_accounts) = sum(bbalance) and
        sum(bbalance) = (select sum(tbalance) from pgbench_tellers) and
        sum(bbalance) = (select sum(delta) from pgbench_history) from pgbench_branches'
}
