#!/bin/bash
# tier: full
# No client can change a read-only database, whatever has happened to its server.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<'END'
create role app login;
create table t as select 1 n;
create sequence s;
create unlogged table scratch (n int primary key);
create function bump() returns void security definer language sql as 'update t set n = n + 1';
create function promote() returns bool security definer language sql as 'select pg_promote()';
grant all on t to app;
grant execute on function pg_promote to app;
END
sql "$port" 'update t set n = 2' -d shop
PAGEFS_LAZY_REDO=always gateway_start --volume "shop=$m" || bail 'no gateway'
write='begin read write; update t set n = 7; commit'
# only_reads NAME VALUE
only_reads() {
    fails 1 'during recovery' "$1" at "$url" "$write"
    outputs '... and it has its data' "$2" at "$url" 'table t'
}

fails 1 "can't be read-only" 'not with a superuser' pagefs db create a --read-only --superuser
url=$(pagefs db create a --read-only) || bail 'no database'
for statement in 'delete from t' 'select bump()' "select nextval('s')" 'select lo_create(0)' \
    'set transaction_read_only = off' 'create database d' 'vacuum full t' 'select pg_promote()' \
    'select promote()' 'alter system set hot_standby = off'; do
    PGOPTIONS='-c default_transaction_read_only=off' \
        fails 1 'read-only|recovery|permission denied|superuser' "$statement" at "$url" "$statement"
done
only_reads 'a new database' 2
moment=$(date -u +%FT%T.%NZ)

connect a "$url"
client=$!
fails 1 'has clients' 'a URL for another role disconnects nobody' pagefs db url a --role app
disconnect a "$client"
url=$(pagefs db url a --role app)
only_reads 'another role' 2
url=$(pagefs db rotate a)
only_reads 'a new password' 2
outputs 'a copy is writable' 7 at "$(pagefs db create b --from "a@$moment")" "$write; table t"
ok 'fewer connections than its primary had' pagefs db set a --set max_connections=10
only_reads '... leave it read-only' 2
sql "$port" 'update t set n = 3' -d shop
quietly pagefs db reset a
only_reads 'a reset' 3
gateway_stop KILL
gateway_start --volume "shop=$m" --set wal_level=minimal --set max_wal_senders=0 ||
    bail 'no restart'
only_reads 'a gateway that was killed' 3
server=$(server_of a)
kill -QUIT "$server" && wait_for 60 has_field a state sleeping
only_reads 'a server that has crashed' 3

says writable 'it is made writable' pagefs db set a --read-write
ok '... and is' at "$url" "$write; insert into scratch values (1)"
fails 1 'SET LOGGED' 'unlogged rows would be lost' pagefs db set a --read-only
outputs '... and stay' 1 at "$url" 'table scratch; truncate scratch'
says read-only 'without them it works' pagefs db set a --read-only
only_reads '... even with wal_level=minimal' 7
done_testing
