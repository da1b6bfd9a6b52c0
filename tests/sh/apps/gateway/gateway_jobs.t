#!/bin/bash
# tier: full
# Thirty jobs share four servers, while the mask is refreshed, their token is renewed and the
# gateway is restarted. Half of them have only sh and curl.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

v=$T/shop
mkvol "$v" && mount_vol "$v" "$m" || bail 'no mount'
make_shop <<'SQL'
create role app;
create table people as select 'secret' as mail;
alter table people owner to app;
SQL
gateway_start --volume "$v" --max-servers 4 || bail 'no gateway'
url=$(pagefs db create masked --mask - <<<$'#\n[people]\nmail: email') || bail 'no mask'
new_token() { pagefs token create "$1" --subtree masked --role app; }
old=$(new_token ci)
PAGEFS_TOKEN=$old quietly pagefs db create pr/1
quietly pagefs -V "$v" branch set masked --quota 9G

# Connections pass through the gateway, so a job connects again if it has lost one (exit code 2).
cat >"$T/job" <<END
for try in \$(seq 120); do
    "$PGBIN/psql" -XAtqw -c 'alter table people add if not exists n int; select mail from people'
    code=\$?
    test \$code = 2 || exit \$code
    sleep 1
done
exit 2
END
ids=()
ten_jobs() {
    for _ in 1 2 3 4 5; do
        PAGEFS_TOKEN=$1 spawn pagefs db run -- sh "$T/job"
        ids+=($!)
        PAGEFS_TOKEN=$1 spawn "$top/tools/web/static/pagefs-db.sh" run -- sh "$T/job"
        ids+=($!)
    done
}
has_one_ended() { for id in "${ids[@]: -10}"; do ! ended "$id" || return 0; done && false; }

spawn pagefs db reset masked
refresh=$!
ten_jobs "$old"
wait $refresh
is $? 0 'the mask is refreshed'
new=$(new_token ci-2)
ten_jobs "$new"
spawn pagefs db reset masked
refresh=$!
wait_for 300 has_one_ended
gateway_stop && gateway_start --volume "$v" --max-servers 4 || bail 'no restart'
ten_jobs "$new"
wait $refresh
is $? 0 '... also across a restart'
passed=0
for id in "${ids[@]}"; do
    if wait "$id" && grep -q '@example.org$' "$T/spawn.$id.log"; then
        passed=$((passed + 1))
    else
        diag "$(<"$T/spawn.$id.log")"
    fi
done
is "$passed $(names)" '30 masked pr/1' 'all jobs pass, and leave nothing'
json '.branches[] | select(.name == "masked") | "\(.parent) \(.quota_bytes)"' "main $((9 << 30))" \
    'the branch keeps its place and its quota' pagefs -V "$v" branch list -j

quietly pagefs token revoke ci
PAGEFS_TOKEN=$(new_token ci) says '^Deleted' 'a successor reaches what the old token has made' \
    pagefs db delete pr/1

# A database that moves below the mask doesn't bring its unmasked children along.
quietly pagefs db create moved && quietly pagefs db create child --from moved &&
    quietly pagefs db reset moved --to masked
PAGEFS_TOKEN=$(pagefs token create moved --subtree moved) outputs 'but nothing unmasked' moved names
PAGEFS_TOKEN=$new fails 1 'nothing was deleted' "a delete that is out of reach fails" \
    pagefs db delete child

spawn pagefs db mask masked <(echo 'select pg_sleep(3600)')
wait_for 60 has_field masked state masking
says @example.org 'a database wakes during its refresh' at "$url" 'table people'
says sleeping '... which can be stopped' pagefs db stop masked

metrics=127.0.0.1:$(free_port)
gateway_stop && gateway_start --volume "$v" --max-servers 1 --metrics "$metrics" &&
    connect masked "$url" || bail 'no gateway'
has_metric() { curl -s --noproxy '*' "http://$metrics/metrics" | grep -x "pagefs_gateway_$1"; }

ok 'the failed refresh is in the metrics' has_metric 'failed 1'
spawn pagefs db run -- true
job=$!
ok 'a job waits its turn' wait_for 60 has_metric 'waiting 1'
kill $job
ok '... and can be cancelled meanwhile' wait_for 60 ended $job
ok '... which empties the queue' wait_for 60 has_metric 'waiting 0'
ok 'the gateway ends' gateway_stop
done_testing
