#!/bin/bash
# tier: full
# Postgres on supervised mounts of each kind, whose processes are killed and replaced under load: it
# sees no error, and nothing is lost, synced or not. A mount that another has replaced meanwhile
# doesn't continue.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../bank.sh"
need_postgres
need pagefs-safekeeper pagefs-pageserver jq setpriv

port=$(free_port) m=$T/m
scripts+=(--rate 300)
served_up && mkdir "$m" "$T/heir" "$T/store" && mkvol "$T/plain" && mkvol "$T/replicated" &&
    mkvol "$store" && pg_init "$T/template" --data-checksums --no-sync || bail 'nothing to test'
worker() { json_of .pid pagefs status "$m"; }
goes_on() { wait_for 120 more_acked $(($(acked) + 20)); }
replace_often() {
    for _ in 1 2 3; do
        end_process KILL "$(worker)" && goes_on && pagefs restart "$m" && goes_on || return
    done
    load_runs
}

# under_load KIND SOURCE OPTIONS
under_load() {
    mount.pagefs "$2" "$m" -o "branch=main,supervise,log=$T/$1.log,flush_journal=16,$3" &&
        cp -a "$T/template" "$m/pg" && pg_start "$m/pg" "$port" "${settings[@]}" && bank_make &&
        bank_open || bail "$1: no server"
    supervisor=$(json_of .supervisor.pid pagefs status "$m")
    adopt "$supervisor"
    ok "$1: six processes, and no error" replace_often || bail "$(tail "$T"/{pgbench,"$1"}.log)"
    bank_close
    pg_stop "$m/pg"
    ok "$1: pg_checksums" "$PGBIN/pg_checksums" -D "$m/pg"
    pg_start "$m/pg" "$port"
    no_money_lost "$1"
    all_moves_there "$1"
}

# The safekeepers are away, so what is written is only in the journal here when the process dies.
unsent() {
    local id i
    id=$(worker)
    head -c 20M /dev/urandom >"$T/random"
    for i in 1 2 3; do sk_kill $i; done
    cp "$T/random" "$m/unsent"
    end_process KILL "$id"
    for i in 1 2 3; do sk_start $i --reserve 64M; done
    ok "$1: what no safekeeper had is still there" \
        cmp "$T/random" <(dd if="$m/unsent" bs=1M iflag=direct status=none)
}

# replaced KIND SOURCE OPTIONS: by a mount that has come and gone when the process dies.
replaced() {
    local server
    server=$(head -n1 "$m/pg/postmaster.pid")
    kill -STOP "$supervisor"
    end_process KILL "$(worker)"
    ok "$1: taken over" mount.pagefs "$2" "$T/heir" -o "branch=main,takeover,$3"
    pagefs umount "$T/heir"
    kill -CONT "$supervisor"
    ok "$1: the old mount doesn't continue" wait_for 60 ended "$supervisor"
    like "$(<"$T/$1.log")" 'has taken over.*stopped Postgres' "$1: ... and says why"
    ok "$1: ... and its server ends" wait_for 60 gone "$server"
    umount -l "$m"
}

under_load plain "$T/plain" cache=direct
pg_stop "$m/pg"
ok 'plain: unmounted' pagefs umount "$m"
wait_for 60 ended "$supervisor"
ok 'plain: the volume is clean' pagefs check "$T/plain"

under_load replicated "$T/replicated" "$(sk_option)"
unsent replicated
replaced replicated "$T/fetched" "$(sk_option),volume-uuid=$(json_of .uuid pagefs status "$m")"

under_load served "pagefs://$ps_address" "$certificate,local=$T/served"
unsent served
replaced served "pagefs://$ps_address" "$certificate,local=$T/served"

under_load remote "$store" "local=$T/remote,cache_dir=$T/cache"
replaced remote "$store" "local=$T/elsewhere,cache_dir=$T/cache"
done_testing
