#!/bin/bash
# tier: full
# A database from a follower is current, and starts by lazy redo.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../follow.sh"

has_lazy_redo || skip_all 'lazy redo is for Postgres 14 to 19'
export PAGEFS_LAZY_REDO=always
production 'wal_keep_size = 64MB' 'checkpoint_timeout = 1h' 'max_wal_size = 1GB'
install -d -o postgres "$T/space"
sql "$port" "create tablespace s location '$T/space'" &&
    sql "$port" 'create table far tablespace s as select 7 n' &&
    quietly follow "postgresql://app:$secret@127.0.0.1:$port" &&
    gateway_start --volume "shop=$m" || bail 'no gateway'

in_copy() { "$PGBIN/psql" "$(pagefs db create "$1" "${@:3}")" -XAtqc "$2"; }
checkpoint() { sql "$port" 'select checkpoint_lsn from pg_control_checkpoint()'; }
has_summaries() { pagefs status -j | jq -e '.redo.cache_bytes > 0'; }
before=$(checkpoint)

says 'kept warm' 'keep-warm is accepted' pagefs pg keep-warm main --wal 1G
says 'main is kept warm' '... and the status says so' pagefs status
for _ in 1 2 3 4 5; do transfer && quietly sql "$port" 'select pg_switch_wal()'; done
sql "$port" 'insert into far values (8)' && transfer && catches_up
ok "the follower's WAL is summarized in advance" wait_for 120 has_summaries
is "$(in_copy first "$digest")" "$(sql "$port" "$digest")" 'a copy is current'
ok '... by lazy redo' test -e "$m/.pagefs/branches/first/data/pagefs.lazy"
is "$(in_copy first 'update far set n = n + 1; select sum(n) from far')" 17 '... and its tablespace'
is "$(at main 'select sum(n) from far')" 15 '... to itself'
ok '... and it can be reset' pagefs db reset first
is "$(checkpoint)" "$before" 'production has made no checkpoint'
gateway_stop
pg_stop "$prod"
done_testing
