# shellcheck shell=bash
# For tests of the gateway's databases; after lib.sh and gateway_lib.sh.

need_postgres
need jq curl
m=$T/m data=$T/m/branches/main/data

# Servers outlive a gateway that is killed.
end_servers() {
    local status=$? file id
    for file in "$T"/run/*/.s.PGSQL.5432.lock; do
        read -r id 2>/dev/null <"$file" && grep -qsF "$T/run/" "/proc/$id/cmdline" &&
            kill -QUIT "$id"
    done
    return "$status"
}
trap 'end_servers; clean_up' EXIT

# make_shop SETTING…: a cluster on $port, in the volume that is mounted on $m. Its database shop
# gets the SQL on standard input.
# shellcheck disable=SC2120 # the settings are optional
make_shop() {
    port=$(free_port)
    pg_init "$data" -N &&
        printf '%s\n' "$@" >>"$data/postgresql.conf" &&
        pg_start "$data" "$port" && sql "$port" 'create database shop' &&
        quietly "$PGBIN/psql" -p "$port" -Xq -v ON_ERROR_STOP=1 shop &&
        sql "$port" checkpoint || bail 'no cluster'
}

# at URL SQL
at() { "$PGBIN/psql" -XAtqw -v ON_ERROR_STOP=1 -c "$2" "$1"; }

# These are polled, and jq is slow to start.
first_column() { cut -f1 | LC_ALL=C sort | paste -sd ' '; }
names() { pagefs db list -H | first_column; }
branches() { pagefs -V "$m" branch list -H | first_column; }
has_names() { test "$(names)" = "$1"; }
has_branches() { test "$(branches)" = "$1"; }

# field NAME FIELD; has_field NAME state|clients VALUE
field() { pagefs db list -j | jq -r --arg n "$1" ".databases[] | select(.name == \$n).$2"; }
has_field() {
    local name state clients
    # shellcheck disable=SC2034 # read by their names
    while IFS=$'\t' read -r name _ state clients _; do
        test "$name ${!2}" != "$1 $3" || return 0
    done <<<"$(pagefs db list -H)"
    return 1
}

# Whether landlock_create_ruleset() reports version 2 or later.
has_landlock() { perl -e 'exit(syscall(444, 0, 0, 1) < 2)'; }

server_of() { head -n1 "$m/branches/${1//\//%2F}/${pgdata-data}/postmaster.pid"; }

# connect NAME URL: a client that stays; its id is in $!. disconnect NAME ID
connect() {
    test -p "$T/silence" || mkfifo "$T/silence"
    spawn "$PGBIN/psql" -XAtqw -f "$T/silence" "$2"
    wait_for 60 has_field "$1" clients 1
}
disconnect() { kill "$2" && wait_for 60 has_field "$1" clients 0; }

# Agree with each decision in the draft of a mask on standard input.
agree() { sed 's/  # DECIDE.*//'; }

# accept_findings RULES COMMAND…: run a command that applies this file, and accept what it finds.
accept_findings() {
    until "${@:2}" 2>"$T/findings"; do
        grep '^accept ' "$T/findings" | tee -a "$1" | sed 's/^/# /' >&2
        grep -q '^accept ' "$T/findings" || { cat "$T/findings" >&2 && return 1; }
    done
}
