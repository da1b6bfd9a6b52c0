#!/bin/bash
# tier: integration
# Metrics, alerts and the dashboard against Prometheus; pagefs top in a terminal; and problems in
# the background, which pagefs status shows while they last. WRITE_GOLDEN=1 rewrites
# docs/metrics.md.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need prometheus promtool curl jq tmux openssl

export PAGEFS_ZONE=a
declare -A at
for who in m ps sk prometheus; do at[$who]=127.0.0.1:$(free_port); done
ps_extra=(-o "metrics=${at[ps]},verify_every=5s")
several_up a && sk_stop 1 && sk_start 1 --reserve 64M --metrics "${at[sk]}" && several_start a &&
    wait_for 60 serves a 0 && elsewhere m "branch=main,supervise,metrics=${at[m]}" ||
    bail 'no cluster'
get() { curl -sf --noproxy '*' "http://${at[$1]}/$2" "${@:3}"; }
sample() { get m metrics | grep -F "$1 " | cut -d' ' -f2; }

# ---- metrics -------------------------------------------------------------------------------------

for i in 1 2 3; do echo $i >"$T/m/file" && sync "$T/m/file"; done
is "$(sample 'pagefs_request_seconds_count{op="fsync"}')" 3 'three syncs are counted'
is "$(sample 'pagefs_branch_durable_lsn{branch="main"}')" \
    "$(json_of '.branches[0].store.durable_bytes' pagefs status "$T/m")" 'LSNs are those of status'
for who in m ps sk; do
    ok "promtool accepts the metrics of $who" promtool check metrics < <(get $who metrics)
done
{
    sed '/^|---/q' "$top/docs/metrics.md"
    { get m metrics && get sk metrics; } |
        sed -nE 'N;s/# HELP (\S+) (.*)\n# TYPE \S+ (.*)/| \1 | \3 | \2 |/p;D' | awk '!seen[$0]++'
} >"$T/metrics.md"
test -z "${WRITE_GOLDEN-}" || cp "$T/metrics.md" "$top/docs/"
ok 'docs/metrics.md lists them all' diff "$top/docs/metrics.md" "$T/metrics.md"
end_of() { date -d "$(openssl x509 -noout -enddate -in "$1" | cut -d= -f2)" +%s; }
expires() { get "$1" metrics | grep -E "^pagefs_certificate_expiry.*kind=.$2.* $(end_of "$3")$"; }
for who in m ps sk; do
    ok "$who tells when its authority expires" expires $who authority "$certs/ca.pem"
done
quietly pagefs cert safekeeper "$certs" sk1 127.0.0.1 --days 9 --force
ok '... and its own certificate, once it is replaced' wait_for 60 expires sk own "$certs/sk1.pem"
says 'identity .*pem is valid until 2.*authority .*ca.pem is valid' '... status' \
    pagefs status "$T/m"
mkvol "$T/small" && mkdir "$T/s"
fails 32 'option metrics' 'a port that is taken' \
    mount.pagefs "$T/small" "$T/s" -o "metrics=${at[m]}"

# ---- Prometheus ----------------------------------------------------------------------------------

files=$top/packaging/monitoring
ok 'each alert fires when it should' \
    promtool test rules "$top/tests/sh/tools/cli/monitoring_alerts.yml"
cat >"$T/prometheus.yml" <<END
global: {scrape_interval: 2s, evaluation_interval: 1s}
rule_files: [$files/alerts.yml]
scrape_configs:
  [{job_name: pagefs, static_configs: [targets: ['${at[m]}', '${at[ps]}', '${at[sk]}']]}]
END
spawn prometheus --config.file="$T/prometheus.yml" --storage.tsdb.path="$T/tsdb" \
    --web.listen-address="${at[prometheus]}"
has() { get prometheus api/v1/query --data-urlencode "query=$1" | jq -e '.data.result[0]'; }
while read -r query; do
    ok "Prometheus has $query" wait_for 120 has "$query" || break
done < <(
    jq -r '.panels[].targets[].expr' "$files/grafana.json" |
        sed 's/[$]instance/.*/g; s/[$]__rate_interval/1m/g'
    # Only followers (see follow_gateway.t), agents and pageservers of many volumes (see
    # zones_impaired.t) have their metrics. So do gateways, and mounts with replicas (alerts.sh).
    grep -o 'pagefs_[a-z_]*' "$files/alerts.yml" |
        grep -v -e pagefs_follower_ -e pagefs_ha_ -e pagefs_volumes_ -e pagefs_gateway_ \
            -e pagefs_replicas_
)

# ---- top, and problems ---------------------------------------------------------------------------

says 'fsync.*SAFEKEEPER.*PAGESERVER.*main' 'top, without a terminal' pagefs top "$T/m"
says 'object storage.*serves.*APPLIED.*main' '... of a pageserver' pagefs top "$T/a"
terminal() { tmux -S "$T/tmux" "$@"; }
shows() { terminal capture-pane -p | grep -E "$1"; }
terminal new-session -d "pagefs top '$T/m'; echo \$? >'$T/top.code'"
at_end+=('terminal kill-server 2>/dev/null')
writes_show() { echo more >>"$T/m/file" && shows '^write +[1-9].* ms'; }
ok 'top, live' wait_for 60 writes_show

# problems VOLUME KINDS
problems() { test "$(json_of '[.problems[].kind] | join(" ")' pagefs status "$1")" = "\"$2\""; }
ok 'all is well' wait_for 60 get m health
sk_kill 2 && sk_kill 3
ok 'no quorum: top says so' wait_for 60 shows 'PROBLEM .*no quorum'
says 'PROBLEM .*no quorum.*Start the missing' '... status, with what to do' pagefs status "$T/m"
fails 22 'error: 503' '... /health' get m health -S
fails 1 'would stand still' '... no restart meanwhile' pagefs restart "$T/m"
ok '... and Prometheus' wait_for 60 has 'ALERTS{alertname="PagefsProblem",kind="quorum"}'
sk_start 2 --reserve 64M && sk_start 3 --reserve 64M
ok '... until it is over' wait_for 60 problems "$T/m" ''
terminal send-keys q
ok 'q ends top' wait_for 60 grep -x 0 "$T/top.code"
end_process KILL "${pid[a]}"
ok 'no pageserver' wait_for 60 problems "$T/m" pageserver
several_start a
ok '... until it is back' wait_for 60 problems "$T/m" ''
umount_vol "$T/m"

mount_vol "$T/small" "$T/s" -o branch=main,flush_journal=1
mount -t tmpfs -o size=4k tmpfs "$T/small/branches/1/layers"
head -c 1200K /dev/urandom >"$T/s/file"
ok 'a flush without space' wait_for 60 problems "$T/s" flush
says 'PROBLEM .*No space left.*pagefs tree' '... with what to do' pagefs status "$T/s"
mount -o remount,size=64m "$T/small/branches/1/layers"
ok '... until there is some' wait_for 60 problems "$T/s" ''
umount_vol "$T/s"
done_testing
