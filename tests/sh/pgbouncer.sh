# shellcheck shell=bash
# PgBouncer in session mode, for tests and benchmarks of the gateway.

# bouncer_start URL SERVER [LINE…]: the user and password of the URL get in, on $bouncer_port.
# SERVER says where connections go; the lines are further settings. Clients may use TLS.
bouncer_start() {
    local dir=$T/bouncer login=${1#*//}
    login=${login%%@*}
    bouncer_port=$(free_port)
    mkdir -p "$dir"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
        -keyout "$dir/key" -out "$dir/cert" 2>/dev/null || return
    printf '"%s" "%s"\n' "${login%%:*}" "${login#*:}" >"$dir/users"
    printf '%s\n' >"$dir/ini" '[databases]' "* = $2" '[pgbouncer]' 'pool_mode = session' \
        'listen_addr = 127.0.0.1' "listen_port = $bouncer_port" 'unix_socket_dir =' \
        'auth_type = scram-sha-256' "auth_file = $dir/users" 'client_tls_sslmode = allow' \
        "client_tls_key_file = $dir/key" "client_tls_cert_file = $dir/cert" "${@:3}"
    chown -R postgres "$dir"
    spawn pgbouncer -u postgres "$dir/ini"
    bouncer=$!
    wait_for 60 grep -q 'process up' "$T/spawn.$bouncer.log" ||
        { diag "$(<"$T/spawn.$bouncer.log")" && return 1; }
}

# url_at URL HOST:PORT QUERY: the same user and database at another place.
url_at() {
    local database=${1##*/}
    echo "${1%%@*}@$2/${database%%\?*}?$3"
}
