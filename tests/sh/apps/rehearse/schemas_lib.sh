# shellcheck shell=bash
# Many migrations in one rehearsal. Each has a schema of its own, s1, s2 and so on, in the database
# shop. The role owner migrates, and the application runs as web.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
pg_since 15 || skip_all 'needs Postgres 15'
export PATH=$PGBIN:$PATH PAGEFS_VOLUME=$m
n=0

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop autovacuum=off fsync=off wal_level=logical <<'SQL'
create role owner login;
create role web login;
grant create on database shop to owner;
SQL

report() { jq -cr "$@" <<<"$out"; }
as() { psql -XAtq -v ON_ERROR_STOP=1 -p "$port" -d shop -U "$@"; } # ROLE [OPTION...]

# append FILE SQL: for the current schema
append() {
    printf "set search_path = s%d; set lock_timeout = '5s';\n%s;\n" "$n" "${2//@/s$n}" >>"$T/$1"
}

# new_schema SQL
new_schema() {
    n=$((n + 1))
    append schemas "create schema @; $1; grant usage on schema @ to web;
        grant all on all tables in schema @ to web; grant all on all sequences in schema @ to web"
}

create_schemas() { quietly as owner -f "$T/schemas" -c 'vacuum analyze' || bail 'no schemas'; }

# rehearse FILE [OPTION...]
rehearse() {
    pagefs rehearse --json --role owner --max-lock 1h "${@:2}" -- \
        psql -Xq -o /dev/null -v ON_ERROR_STOP=1 -f "$T/$1"
}

# by_schema SEVERITY EXPRESSION: a line for each schema, with that part of its findings
by_schema() {
    # shellcheck disable=SC2016 # for jq
    report --arg severity "$1" --argjson n "$n" 'range(1; $n + 1) as $i | "s\($i)." as $schema
        | [.findings[] | select(.severity | test($severity))
           | select(.object // "" | startswith($schema))
           | .object |= ltrimstr($schema) | '"$2"'] | unique | join(", ")'
}
