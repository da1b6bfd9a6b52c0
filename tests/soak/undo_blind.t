#!/bin/bash
# soak: only by name
# undo on ten incidents in PowerDNS 4.7 and MLflow 3.10, which were written without knowledge of
# undo's code: see undo_blind_incidents.sh. undo_measure.sh has the outcomes and the options.
#
#     APPS=DIR, after `tests/soak/fetch-blind.sh DIR`. The first run leaves dumps of the empty
#     installations there.
# shellcheck disable=SC2034,SC2154 # undo_measure.sh declares and reads the variables
. "$(dirname "$0")/../sh/lib.sh"
test -x "${APPS-}/mlflow/bin/python" || skip_all 'needs APPS: see the top of this file'
. "$(dirname "$0")/undo_server.sh"
. "$(dirname "$0")/undo_measure.sh"
. "$(dirname "$0")/undo_blind_incidents.sh"

libraries=$APPS/usr/lib/$(uname -m)-linux-gnu
cat >"$T/pdns.conf" <<CONF
launch=gpgsql
module-dir=$libraries/pdns
gpgsql-dnssec=yes
socket-dir=$T
local-address=127.0.0.1
distributor-threads=1
security-poll-suffix=
api=yes
api-key=only-for-this-test
CONF
pdns_driver=(env "LD_LIBRARY_PATH=$libraries" "PATH=$APPS/usr/sbin:$APPS/usr/bin:$PGBIN:$PATH"
    python3 -B "$top/tests/soak/pdns_steps.py" "$T")
pdns_install() { q pdns "$(<"$APPS/usr/share/pdns-backend-pgsql/schema/schema.pgsql.sql")"; }
tear[pdns]="update records set ttl = 7 where type = 'MX'"
breakage[pdns]="update records set ordername = null where type = 'A'"

mlflow_driver=(env -C "$T" MLFLOW_DISABLE_TELEMETRY=true
    "$APPS/mlflow/bin/python" -B "$top/tests/soak/mlflow_steps.py")
mlflow_install() { "${mlflow_driver[@]}" <<<'mlflow check' | grep -x 'done'; }
tear[mlflow]="update params set value = 'nothing'"
breakage[mlflow]='update latest_metrics set value = -1'

measure 8 pdns mlflow
done_testing
