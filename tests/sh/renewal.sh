# shellcheck shell=bash
# For tests of `pagefs pg renew`: a primary on $first, and its replica on $second.
need_mounts
need_postgres
need jq

V=$T/v M=$T/m B=$T/m/branches first=$(free_port) second=$(free_port)
export PAGEFS_VOLUME=$V

server_of() { head -n1 "$B/$1/pg/postmaster.pid"; }
names() { pagefs branch list --json | jq -r '[.branches[].name] | sort | join(" ")'; }
field_of() { pagefs branch list --json | jq ".branches[] | select(.name == \"$1\").$2"; }
stored() { pagefs sizes --branch "$1" --json | jq '.branches[0].unique_bytes'; }
gives() { test "$(sql "$1" "$2" 2>/dev/null)" = "$3"; } # PORT QUERY ANSWER
is_streaming() { gives "$second" 'select status from pg_stat_wal_receiver' streaming; }
digest='select md5(string_agg(pad, null order by n)) from t'
has_caught_up() { gives "$second" "$digest" "$(sql "$first" "$digest")"; }

# configure PORT NAME VALUE
configure() {
    sql "$1" "alter system set $2 = '$3'" && quietly sql "$1" 'select pg_reload_conf()' &&
        wait_for 60 gives "$1" "show $2" "$3"
}

# A renewal starts servers whose ids the test doesn't know.
adopt_servers() {
    local pid
    for pid in $(pagefs pg list --json 2>/dev/null | jq '.servers[].pid'); do adopt "$pid"; done
    return "$1"
}
trap 'adopt_servers $?; clean_up' EXIT

# start_primary ROWS
start_primary() {
    pg_init "$B/main/pg" -N --wal-segsize=1 &&
        printf '%s\n' max_wal_size=8MB min_wal_size=2MB >>"$B/main/pg/postgresql.conf" &&
        quietly pagefs pg start main -p "$first" &&
        sql "$first" "create table t as
            select n, md5(random()::text) as pad from generate_series(1, $1) n"
}

# shellcheck disable=SC2120 # options are optional
start_replica() { quietly pagefs pg replica main -p "$second" "$@" && wait_for 60 is_streaming; }
