#!/bin/bash
# tier: full
# A whole installation at a small scale. A database at 90 % of its capacity is updated at full
# speed, while snapshots, copies and other volumes come, fill up and go. Production sees no error.
#
# With INSTALLATION_MINUTES (tests/soak), it must also keep its speed, and each disk and process
# must level off, within the sizes that docs/guides/volumes.md gives.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../postgres.sh"
need_mounts
need_postgres
need jq

minutes=${INSTALLATION_MINUTES:-0}
seconds=$((minutes ? minutes * 60 : 10)) scale=$((minutes ? 10 : 1))
flush=16 cache=256 snapshots=3 # MiB, MiB, and how many are kept
export PAGEFS_TEST_GARBAGE_SECONDS=60
P=$T/places url=pagefs://127.0.0.1:$(free_port) port=$(free_port) copy_port=$(free_port)
declare -A pid peak

# ---- the installation ----------------------------------------------------------------------------

mkdir -p "$P"/{bucket,pageserver,node} "$T"/{prod,job,job.node}
keepers=
for i in 1 2 3; do
    at=127.0.0.1:$(free_port) keepers+=+$at
    spawn pagefs-safekeeper --id $i --data-dir "$P/safekeeper$i" --listen "$at" --trim --reserve 64M
    pid[safekeeper$i]=$!
    wait_for 60 bash -c ": </dev/tcp/${at/://}" || bail 'no safekeeper'
done
on_disk() { echo "local=$1/volume,cache_dir=$1/cache,cache_size=$cache,flush_journal=$flush"; }
spawn pagefs-pageserver --volumes "file://$P/bucket" --listen "${url#*//}" --close-after 2s \
    -o "safekeepers=${keepers#+},$(on_disk "$P/pageserver")"
pid[pageserver]=$!
wait_for 60 pagefs volume create "$url/shop" || bail 'no pageserver'
export PAGEFS_VOLUME=$url/shop

attach() { # NAME VOLUME BRANCH DISK
    mount.pagefs "$url/$2" "$T/$1" </dev/null \
        -o "branch=$3,allow_other,log=$T/$1.log,$(on_disk "$4")" || return
    daemon_of[$T/$1]=$(sed -n 's/^pid=//p' "$4"/volume*/lock)
    adopt "${daemon_of[$T/$1]}"
}
settings=(full_page_writes=off wal_init_zero=off wal_recycle=off max_wal_size=8MB min_wal_size=2MB)
noise="encode(sha512(aid::text::bytea), 'base64')::char(84)" # it hardly compresses
bench() { "$PGBIN/pgbench" -p "$port" "$@" postgres; }

attach prod shop main "$P/node" && pg_init "$T/prod/pg" -N --wal-segsize=1 &&
    pg_start "$T/prod/pg" "$port" "${settings[@]}" && quietly bench -i -s $scale -F 80 &&
    quietly sql "$port" "alter table pgbench_accounts alter filler type char(84) using $noise" &&
    quietly sql "$port" checkpoint || bail 'no database'
pid[node]=${daemon_of[$T/prod]}
files=$(($(du -sm --apparent-size --exclude=pg_wal "$T/prod/pg" | cut -f1) + 8))
capacity=$((files * 10 / 9 + (minutes ? 0 : 16))) # a tenth of so little wouldn't absorb any WAL
history=$((capacity / 2))
quietly pagefs branch set main --capacity ${capacity}M --time 7d --bytes ${history}M

# ---- what comes and goes -------------------------------------------------------------------------

is_full() { [[ $("$@" 2>&1) =~ No\ space\ left|closed\ the\ connection ]]; }
copy_fills_up() {
    pagefs branch create job && attach job shop job "$T/job.node" &&
        pg_start "$T/job/pg" "$copy_port" "${settings[@]}" &&
        is_full sql "$copy_port" 'create unlogged table t as
            select repeat(md5(generate_series(1, 1000000)::text), 30)' || return
    pg_stop "$T/job/pg" immediate
    umount_vol "$T/job" && wait_for 60 pagefs branch delete job
}
volume_fills_up() {
    pagefs volume create "$url/$1" && pagefs branch set main --capacity 20M -V "$url/$1" &&
        attach job "$1" main "$T/job.node" &&
        is_full dd if=/dev/urandom of="$T/job/file" bs=1M count=30 && umount_vol "$T/job" &&
        pagefs retention --time 1min -V "$url/$1" && wait_for 60 pagefs volume delete "$url/$1"
}

note() { test "$2" -le "${peak["$part $1"]-0}" || peak["$part $1"]=$2; } # WHAT MiB
of_main() { pagefs sizes --branch main -j | jq ".branches[0].$1 / 1048576 | floor"; }
journal() { pagefs status -j "$T/prod" | jq '.branches[0].store.head_bytes / 1048576 | floor'; }
measure() {
    local mib name
    while read -r mib name; do note "disk of $name" "$mib"; done < <(cd "$P" && du -sm -- *)
    for name in "${!pid[@]}"; do
        note "memory of $name" "$(awk '/^RssAnon/ { print int($2 / 1024) }' \
            "/proc/${pid[$name]}/status")"
    done
    note branch "$(of_main unique_bytes)"
} 2>/dev/null

# ---- the run -------------------------------------------------------------------------------------

cat >"$T/update.sql" <<END
\\set aid random(1, $((scale * 100000)))
update pgbench_accounts set abalance = abalance + 1 where aid = :aid;
END
began=$SECONDS journal_before=$(journal) round=0
bench -n -c 4 -T $seconds -P 60 -f "$T/update.sql" >"$T/bench" 2>&1 &
load=$!
adopt $load
while ((round == 0 || SECONDS - began < seconds)); do
    part=$(((SECONDS - began) * 3 / seconds))
    if ((SECONDS - began >= round * 60)); then
        round=$((round + 1))
        pagefs snapshot create "s$round" --expires ${snapshots}min >"$T/round" 2>&1 &&
            { copy_fills_up && volume_fills_up "job$round"; } >>"$T/round" 2>&1 ||
            bail "round $round: $(<"$T/round")"
        ((!minutes)) || diag "minute $round: $(awk '/^progress/ { n = $4 } END { print n + 0 }' \
            "$T/bench") tps; MiB: $(cd "$P" && du -sm -- bucket/* pageserver 2>/dev/null | xargs)"
    fi
    measure
    sleep 2 # sets the pace
done
wait $load
is $? 0 "production has run for $seconds s, at $(df --output=pcent "$T/prod" | tail -n1)"
not_ok '... without an error' grep -E 'ERROR|PANIC|No space' "$PGLOGS/$port.log"
is "$(sql "$port" 'select sum(abalance) from pgbench_accounts')" \
    "$(sed -n 's/.*actually processed: //p' "$T/bench")" '... and has every update'
rate=$((($(journal) - journal_before) * 60 / seconds + 1)) # MiB of journal a minute
pg_stop "$T/prod/pg"
umount_vol "$T/prod"
keeps_little() { test "$(du -sk "$P/safekeeper1" | cut -f1)" -lt $((1024 + 512 * round)); }
ok 'closed and deleted volumes take next to nothing on a safekeeper' wait_for 180 keeps_little

# levels_off WHAT [MiB]: the last third's peak is at most a quarter above the earlier ones.
levels_off() {
    local first=${peak["0 $1"]} second=${peak["1 $1"]} last=${peak["2 $1"]} most
    most=$((first > second ? first : second))
    ok "$1: peaks of $first, $second and $last MiB" test "$last" -le $((most * 5 / 4 + 16))
    test -z "${2-}" || ok "... within $2 MiB" test $((last > most ? last : most)) -le "$2"
}
if ((minutes)); then
    mapfile -t tps < <(awk '/^progress/ { print int($4) }' "$T/bench" | sort -n)
    median=${tps[${#tps[@]} / 2]}
    ok "the slowest minute has ${tps[0]} tps, the median $median" \
        test $((tps[0] * 10)) -ge $((median * 7))
    diag "files: $files MiB; history: $history MiB; journal: $rate MiB a minute"
    kept=$((files + history + snapshots * (rate < files ? rate : files)))
    branch=$((kept * 3 / 2 + 3 * rate)) writer=$((3 * flush + 304 + rate))
    levels_off branch $branch
    levels_off 'disk of bucket'
    levels_off 'disk of pageserver' $((2 * cache + branch + 2 * writer))
    levels_off 'disk of node' $((cache + writer))
    for i in 1 2 3; do levels_off "disk of safekeeper$i" $((2 * writer)); done
    for name in "${!pid[@]}"; do levels_off "memory of $name"; done
fi
done_testing
