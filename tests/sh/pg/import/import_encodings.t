#!/bin/bash
# tier: full
# Dumps of databases that aren't in UTF8 give the rows of their source.
. "$(dirname "$0")/../../lib.sh"
need_postgres

port=$(free_port) m=$T/m
export PAGEFS_VOLUME=$T/v
pg_init "$T/prod" -N && pg_start "$T/prod" "$port" fsync=off || bail 'no server'
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main || bail 'no mount'
import() { pagefs import -R --set "unix_socket_directories=$PGSOCKETS" "$@" "$m"; }
dump() { "$PGBIN/pg_dump" -p "$port" "$@"; }
there() { "$PGBIN/psql" -XAtq -p "$port" -d "$1" -c "$2"; }
here() { pagefs psql main -XAtq -d "$1" -c "$2"; }
stored='select getdatabaseencoding(), textsend(name) from names'
# database ENCODING HEX: a database of that name, with these bytes in a row
database() {
    sql "$port" "create database \"$1\" template template0 encoding '$1' locale 'C'"
    there "$1" "create table names as select convert_from('\\x$2', '$1') as name"
}
database SQL_ASCII 4dfc && database WIN1252 4d81 && database EUC_JP a4a2 || bail 'no databases'

ok 'SQL_ASCII' import <(dump SQL_ASCII)
outputs '... stays so' "$(there SQL_ASCII "$stored")" here postgres "$stored"
fails 0 'starting over' 'a byte of WIN1252 that UTF8 lacks' import <(dump WIN1252)
outputs '... keeps its encoding' "$(there WIN1252 "$stored")" here postgres "$stored"
fails 1 "invalid byte.*state the file's encoding" 'rows that are not in the assumed encoding' \
    import <(dump SQL_ASCII | grep -av client_encoding)

# There is no conversion between these two encodings, and C.UTF-8 fits neither.
{ dump EUC_JP && dump -C WIN1252 && dump -C EUC_JP; } |
    LC_ALL=C sed "/^CREATE DATABASE/s/'C'/'xx_XX'/g" >"$T/several"
ok 'several encodings, and a missing locale' import --locale C.UTF-8 "$T/several"
outputs '... keep those that are stated' "$(there EUC_JP "$stored")" here EUC_JP "$stored"
outputs '... and the rest is converted' 'UTF8|\xe38182' here postgres "$stored"
pg_stop "$T/prod"
done_testing
