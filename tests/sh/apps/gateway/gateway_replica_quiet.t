#!/bin/bash
# tier: full
# A quiet primary causes no lag, but one that is away does.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../gateway_replicas_lib.sh"

make_production 'autovacuum = off' 'wal_writer_delay = 10ms'
gateway_start --volume "shop=$m" --max-replicas 1 || bail 'no gateway'
url=$(pagefs db create ro --replicas 1 --role reader --max-lag 1s) || bail 'no replicas'

# Without the background writer's records, only the whole pages of an open transaction are flushed.
writer=$(process_of main 'background writer')
kill -STOP "$writer"
spawn "$PGBIN/psql" -XAtq -p "$port" shop -c begin -c "do \$\$
    declare last pg_lsn := pg_logical_emit_message(false, '', repeat('x', 50000));
    begin while last - pg_current_wal_flush_lsn() > 8192 loop perform pg_sleep(0.1); end loop;
    raise notice 'flushed'; perform pg_sleep(600); end \$\$"
wait_for 60 grep -q 'NOTICE:  flushed' "$T/spawn.$!.log"
PGCONNECT_TIMEOUT=20 outputs 'WAL that ends within a record is no lag' t \
    latest "select pg_last_wal_replay_lsn() < pg_last_wal_receive_lsn()"
kill -CONT "$writer"

PGOPTIONS='-c pagefs.min_lsn=soon' fails 2 "must be 'now'" 'a wrong LSN' at "$url" 'table t'
pg_stop "$data"
wait_for 60 has_field ro state lagging
fails 2 "primary doesn't answer" "a lag that isn't known is too much" at "$url" 'table t'
gateway_stop
done_testing
