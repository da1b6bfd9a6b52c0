# shellcheck shell=bash
# PgBouncer, for tests and benchmarks of the gateway.

# bouncer_start URL SERVER [LINE…]: the user and password of the URL get in, on $bouncer_port.
# SERVER says where connections go; the lines are further settings. Clients may use TLS, and each
# keeps its connection for its session.
bouncer_start() {
    local dir=$T/bouncer
    bouncer_prepare "$1"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
        -keyout "$dir/key" -out "$dir/cert" 2>/dev/null || return
    printf '%s\n' >"$dir/ini" '[databases]' "* = $2" '[pgbouncer]' 'pool_mode = session' \
        'listen_addr = 127.0.0.1' "listen_port = $bouncer_port" 'unix_socket_dir =' \
        'auth_type = scram-sha-256' "auth_file = $dir/userlist.txt" 'client_tls_sslmode = allow' \
        "client_tls_key_file = $dir/key" "client_tls_cert_file = $dir/cert" "${@:3}"
    bouncer_run
}

bouncer_prepare() {
    local login=${1#*//}
    login=${login%%@*}
    bouncer_port=$(free_port)
    mkdir -p "$T/bouncer"
    printf '"%s" "%s"\n' "${login%%:*}" "${login#*:}" >"$T/bouncer/userlist.txt"
}

bouncer_run() {
    chown -R postgres "$T/bouncer"
    spawn pgbouncer -u postgres "$T/bouncer/ini"
    bouncer=$!
    wait_for 60 grep -q 'process up' "$T/spawn.$bouncer.log" ||
        { diag "$(<"$T/spawn.$bouncer.log")" && return 1; }
}

# url_at URL HOST:PORT QUERY: the same user and database at another place.
url_at() {
    local database=${1##*/}
    echo "${1%%@*}@$2/${database%%\?*}?$3"
}

# shipped_bouncer_start URL [EXPRESSION]: packaging/pgbouncer.ini in front of the test's gateway,
# changed by this expression of sed. Sets $pooled to the URL for its clients.
shipped_bouncer_start() {
    bouncer_prepare "$1" && cp "$PAGEFS_CA" "$T/bouncer/gateway-ca.pem" || return
    sed -e "s/db.example.org port=6543/localhost port=$PAGEFS_PG_PORT/; s/6432/$bouncer_port/" \
        -e "s,/etc/pgbouncer,$T/bouncer," -e "${2-}" "$top/packaging/pgbouncer.ini" \
        >"$T/bouncer/ini"
    # shellcheck disable=SC2034 # for the caller
    pooled=$(url_at "$1" "127.0.0.1:$bouncer_port" sslmode=disable)
    bouncer_run
}
