#!/bin/bash
# tier: integration
# pagefs undo of the incidents in forum/incidents.py. A Django project writes before, during and
# after each, and must then have the data of a twin that never had the mistake, and go on working.
#
#     SEED=n replays; INCIDENTS=18
. "$(dirname "$0")/../../lib.sh"
need /usr/bin/python3 django-admin
. "$(dirname "$0")/spared.sh"

seed=${SEED:-${SEED_BASE:-1}} count=${INCIDENTS:-18}
diag "SEED=$seed"
env PGPORT="$port" PGBIN="$PGBIN" PATH="$PAGEFS_BIN:$PATH" PYTHONPATH="$(dirname "$0")" \
    PYTHONHASHSEED=0 /usr/bin/python3 -B -m forum "$seed" "$count" >"$T/results" 2>"$T/said"
is "$? $(wc -l <"$T/results")" "0 $count" 'the application has worked throughout'
diag "$(<"$T/said")"
while read -r outcome name commands; do
    is "$outcome" right "${name//_/ }; commands: $commands"
done <"$T/results"
direct=$(grep -c '^right .* [12]$' "$T/results")
diag "repaired by the first command, or by the one that it printed: $direct of $count"
ok '... which is four in five' test $((direct * 5)) -ge $((count * 4))
pg_stop "$m/pg" immediate
done_testing
