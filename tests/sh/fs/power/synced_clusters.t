#!/bin/bash
# tier: full
# Commands that copy or change a cluster have made that durable when they end.
. "$(dirname "$0")/../../lib.sh"
need_postgres
. "$(dirname "$0")/trace.sh"

m=$T/m first=$(free_port) second=$(free_port)
anew() { forget_trace && quietly "${traced[@]}" "$@" || bail "$2 fails"; }
# Not the servers that it starts, whose syncs would hide that one of its own is missing.
pg() {
    forget_trace
    run env -u PGUSER "${traced_alone[@]}" pagefs pg "$@" -V "$m"
    [[ ! $out =~ process\ ([0-9]+), ]] || adopt "${BASH_REMATCH[1]}"
    test "$code" = 0 || bail "pg $1: $err"
}

mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main && pg_init "$T/old" -N --wal-segsize=1 ||
    bail 'no cluster'
anew pagefs import "$T/old" "$m" --original
durable 'an import' 'm/data' --journal 'm(/.*)?'
anew pagefs export -V "$m" main "$T/out"
durable "an export's files, before they are in place" 'out/.*/base/.*' --before 'rename out/data'
durable '... and then all of it' 'out(/data.*)?'
anew pagefs export -V "$m" main "$T/out" --update
durable 'an earlier export is out of its place before it is changed' 'out/(data|.pagefs-export)' \
    --before '(create|write|remove) out/.incomplete/data/.*'

pg tune --apply --ignore torn-pages
durable 'tuned settings' 'm/data/postgresql.auto.conf' --journal 'm(/.*)?'

pg start main -p "$first" --copy
durable "a cluster's role, before it is disarmed" 'm/data/pagefs.role' --journal 'm(/.*)?' \
    --before 'write m/data/postgresql.auto.conf'
pg stop main

pg start main -p "$first" --original
pg production --set
durable 'the record of production' 'v/production'
pg replica main -p "$second"
heir='m/.pagefs/branches/main-replica'
durable "a replica's mark" "$heir/data/pagefs.replica" --journal "$heir/.*"
echo 'work_mem = 6MB' >>"$m/data/postgresql.conf"
pg promote main-replica
durable 'all that a replica is given, before its primary is sealed' "$heir/.*" \
    --journal "$heir/.*" --before 'create m/(.*/main/)?data/standby.signal'
done_testing
