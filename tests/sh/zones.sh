# shellcheck shell=bash
# Pageservers a, b and c of many volumes, and three safekeepers, without TLS. Sourced behind
# served.sh.
#
#     many_up                    chooses the addresses
#     keeper_start NAME [ARG…]   the safekeeper of that name; d and e are spares
#     server_start NAME [OPTION,…]

declare -A address pid keeper keeper_pid metrics
declare -A keeper_id=([a]=1 [b]=2 [c]=3 [d]=4 [e]=5)
close_after=2s # for which a volume or its copy may be unused

many_up() {
    local name port
    port=$(free_ports 11)
    for name in a b c; do
        address[$name]=127.0.0.1:$((port++)) metrics[$name]=127.0.0.1:$((port++))
        keeper[$name]=127.0.0.1:$((port++))
    done
    keeper[d]=127.0.0.1:$port keeper[e]=127.0.0.1:$((port + 1))
    hosts=${address[a]}+${address[b]}+${address[c]}
    url=pagefs://$hosts
    mkdir "$T/store"
}

# shellcheck disable=SC2034 # ids are for the tests
keeper_start() {
    spawn pagefs-safekeeper --id "${keeper_id[$1]}" --data-dir "$T/sk.$1" --listen "${keeper[$1]}" \
        --reserve 64M --trim "${@:2}"
    keeper_pid[$1]=$!
    wait_for 60 accepts "${keeper[$1]}"
}

server_start() {
    pagefs-pageserver --volumes "$store" --listen "${address[$1]}" --close-after "$close_after" \
        -o "safekeepers=${keeper[a]}+${keeper[b]}+${keeper[c]},pageservers=$hosts" \
        -o "local=$T/$1,cache_dir=$T/$1.cache,metrics=${metrics[$1]},flush_journal=2${2:+,$2}" \
        </dev/null >>"$T/$1.log" 2>&1 &
    pid[$1]=$!
    adopt "$!"
    wait_for 60 accepts "${metrics[$1]}" || { diag "$(tail -n5 "$T/$1.log")" && return 1; }
}

# shows NAME LINE: among the metrics of that pageserver.
shows() { grep -qxF "$2" <(curl -sf --noproxy '*' "http://${metrics[$1]}/metrics"); }

# name_of ADDRESS
name_of() {
    local name
    for name in a b c; do test "${address[$name]}" != "$1" || echo "$name"; done
}

# readers_of VOLUME: their names, beginning with the owner.
readers_of() {
    local at
    for at in $(pagefs cluster status -jV "$url" |
        jq -r --arg name "$1" '.volumes[] | select(.name == $name).readers[]?'); do
        name_of "$at"
    done | xargs
}
has_readers() { test "$(readers_of "$1" | wc -w)" = "$2"; }

# mount_cold NAME VOLUME OPTION,…: each read goes to a pageserver.
mount_cold() { ps_address=$hosts/$2 elsewhere "$1" "cache=direct,nodiskcache,$3"; }

# write MOUNT SIZE: random files of that size in $T/data, and in the mount's `data`. They are more
# than the batches that a mount keeps from reading ahead.
write() {
    mkdir -p "$T/data" && head -c $((48 * $2)) /dev/urandom | split -b "$2" - "$T/data/" &&
        cp -r "$T/data" "$T/$1" && sync "$T/$1/data"
}

# calls MOUNT FILTER: how many of its calls the pageservers have answered that jq selects.
calls() { json_of "[.pageservers[] | select($2).calls] | add" pagefs status "$T/$1"; }

# reads_at MOUNT FILTER: read its `data`, and tell whether those pageservers have answered more than
# a mount's own few calls. If that isn't like $T/data, the whole test fails.
reads_at() {
    local before
    before=$(calls "$@")
    diff -r "$T/data" "$T/$1/data" >>"$T/.timeouts" 2>&1
    (($(calls "$@") > before + 2))
}
