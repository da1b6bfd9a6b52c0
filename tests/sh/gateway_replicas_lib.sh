# shellcheck shell=bash disable=SC2154 # the other libraries set port and m
# For tests of the gateway's replicas; after gateway_db_lib.sh. The database is called ro.

export PGPASSWORD=secret
prices="set password_encryption = 'scram-sha-256';
    create role reader login password 'secret';
    create table t as select 1 n; grant select on t to reader"

# make_production SETTING…
# shellcheck disable=SC2120 # the settings are optional
make_production() {
    mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
    make_shop 'max_wal_senders = 10' 'wal_level = replica' "$@" <<<"$prices"
}
primary() { sql "$port" "$1" -d shop; }
primary_says() { test "$(primary "$1")" = "$2"; }

# members STATE: the branches of the replicas in that state.
members() { field ro "members[] | select(.state == \"$1\").branch"; }
has_members() { test "$(field ro 'members | map(.state) | sort | join(" ")')" = "$1"; }
has_no_branch() { test ! -e "$m/branches/$1"; }
# process_of BRANCH TITLE
process_of() { pgrep -P "$(server_of "$1")" -f "$2"; }
# latest SQL: on a replica that has all commits so far.
latest() { PGOPTIONS='-c pagefs.min_lsn=now' at "$url" "$1"; }
