#!/bin/bash
# tier: full
# A database's own settings: they reach its server, last, and stay within the operator's limits.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop max_connections=40 <<<'create table t as select 1 n'
fails 2 "limit: 'fsync' isn't among" 'a wrong limit' pagefs-gateway --limit fsync=1 --openapi
gateway_start --volume "shop=$m" --set work_mem=5MB --limit shared_buffers=96MB \
    --limit max_connections=999999 || bail 'no gateway'
sizes() { at "$url" 'show shared_buffers; show max_connections; show work_mem' | xargs; }

fails 1 'up to 96MB.*--limit shared_buffers=97MB' 'more than the limit' \
    pagefs db create a --set shared_buffers=97MB
while read -r setting why; do
    fails 1 "$why" "$setting is refused" pagefs db create a --set "$setting"
done <<'END'
archive_command=true isn't among
shared_buffers=16384 with a unit
shared_buffers=1MB at least 16MB
work_mem= with a unit
max_connections=-1 whole number
max_connections=99999999999999999999999 allows
max_locks_per_transaction=1025 up to 1024
END
like "$(gateway_call db.create '{"name": "a", "settings": []}')" '^400 .*an object' 'so is a list'
outputs '... and nothing is left' main branches

url=$(pagefs db create a --set shared_buffers=96MB --set max_connections=150)
outputs 'a database is sized' '96MB 150 5MB' sizes
outputs 'the same request again' "$url" pagefs db create a --set shared_buffers=96M
fails 1 'other settings' '... but no other' pagefs db create a --set shared_buffers=32MB
says work_mem=9MB 'a later change' pagefs db set a --set work_mem=9MB --set max_connections=default
outputs '... keeps the rest' '96MB 40 9MB' sizes
server=$(server_of a)
ok 'no change' pagefs db set a --set work_mem=9MB
outputs '... is no restart' "$server" server_of a
fails 1 'keeps its earlier settings.*max_connections' 'a value that Postgres refuses' \
    pagefs db set a --set max_connections=999999
outputs '... is taken back' '96MB 40 9MB' sizes
PAGEFS_TOKEN=$(pagefs token create reader --volume shop --rights list,connect,create) \
    fails 1 reset 'a change needs a permission' pagefs db set a --set work_mem=1MB
ok 'a reset' pagefs db reset a
outputs '... keeps them' '96MB 40 9MB' sizes

gateway_stop && gateway_start --volume "shop=$m" --limit shared_buffers=32MB || bail 'no restart'
outputs 'so does a restart, within the new limits' '32MB 40 9MB' sizes
outputs '... as the list says' 32MB field a settings.shared_buffers
url=$(sh "$top/tools/web/static/pagefs-db.sh" create b --from a --read-only \
    --set max_connections=20)
outputs 'the shell client; a copy has its own sizes' '64MB 20 4MB' sizes
outputs '... read-only' true field b read_only
done_testing
