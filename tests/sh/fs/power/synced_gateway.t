#!/bin/bash
# tier: full
# The gateway's state is durable when it answers, and so is the removal of what a mask must hide.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/trace.sh"

# The mount is traced for the moment at which a call takes effect.
mount_in=("${traced[@]}")
mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
pagefs-gateway() { exec "${traced[@]}" pagefs-gateway "$@"; }
gateway_start --volume "$T/shop" || bail 'no gateway'
durable 'its directories and first token' 'gateway(/(tokens.*|db.*|first-token))?'
durable '... which exist before their files' 'gateway(/tokens|/db)?' \
    --before 'rename gateway/(tokens|db)/.*'

forget_trace
quietly pagefs token create brief
durable 'a new token' 'gateway/tokens/.*'
forget_trace
quietly pagefs token revoke brief
durable 'a revoked one, before its directory goes' 'gateway/tokens/.*/token' \
    --before 'remove gateway/tokens/[^/]*'

forget_trace
PAGEFS_URL=$PAGEFS_URL/shop quietly gateway_call branch.create '{"name": "x"}' \
    -H 'Idempotency-Key: x'
durable "a call's key, before its effect" 'gateway/tokens/.*' --before 'rename shop/refs'
durable '... and its answer' 'gateway/tokens/.*'

umount_vol "$m"
mount_in=()
gateway_stop
mount_vol "$T/shop" "$m" && gateway_start --volume "$T/shop" || bail 'no gateway'
make_shop <<<'create table orders as select 1 n'
forget_trace
echo 'update orders set n = 0' >"$T/mask.sql"
quietly pagefs db create dev --mask "$T/mask.sql"
durable "a database's record" 'gateway/db/.*'
durable "a mask's removal of statistics" 'm/branches/dev/data/pg_stat/.*' \
    --journal 'm/branches/dev/.*' --before 'rename gateway/db/.*'
forget_trace
quietly pagefs db delete dev
durable "a record's removal" 'gateway/db/.*'
done_testing
