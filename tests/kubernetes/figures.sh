# shellcheck shell=bash
# The step that measures clones of databases of the sizes in KUBERNETES_CLONE_MIB.

# One row on each page, and no WAL for them, so that most of the time goes to pagefs.
loading='.spec.containers[0].args += ["-cwal_level=minimal", "-cmax_wal_senders=0"]'
load_table() {
    ask_pod source "create table $1 with (fillfactor = 10, autovacuum_enabled = off) as
        select n, repeat(md5(n::text), 20) as filler from generate_series(1, $2 * 128) n"
}

# time_clone SIZE QUERY: sets $call_s and $query_s, both since CreateVolume was called.
time_clone() {
    local address answered called
    claim clone "$1" source
    must k wait pvc/clone '--for=jsonpath={.status.phase}=Bound' --timeout="${patience}s"
    server clone clone
    must k wait pod/clone '--for=jsonpath={.status.podIP}' --timeout="${patience}s"
    address=$(address_of clone)
    nap=0.05 eventually ask "$address" "$2" || give_up 'the clone does not answer'
    query_s=$EPOCHREALTIME
    read -r called answered < <(k get "pv/$(field pvc/clone .spec.volumeName)" -o json |
        jq -r '.metadata.annotations | .["tests.pagefs.io/called"] + " " +
            .["tests.pagefs.io/answered"]')
    call_s=$(seconds "$answered - $called" 3) query_s=$(seconds "$query_s - $called")
}

step_clones() {
    local sizes mib loaded=0 size calls queries began
    read -ra sizes <<<"${KUBERNETES_CLONE_MIB:-1024 10240}"
    size=$((2 * sizes[-1] + 1024))Mi
    bank_close
    claim source "$size"
    server source source "$loading"
    must answers source
    for mib in "${sizes[@]}"; do
        began=$SECONDS
        must load_table "t$mib" $((mib - loaded))
        must ask_pod source checkpoint
        ok "a database has $mib MiB, after $((SECONDS - began)) s" \
            test "$(ask_pod source "select pg_database_size('postgres') >> 20")" -ge "$mib"
        calls=() queries=()
        for _ in 1 2 3; do
            time_clone "$size" "select n from t$mib limit 1"
            calls+=("$call_s") queries+=("$query_s")
            says "^$(((mib - loaded) * 128))$" '... its clone has the last page' ask_pod clone \
                "select n from t$mib where ctid = '($(((mib - loaded) * 128 - 1)),1)'"
            remove pod/clone pvc/clone
        done
        figure "clones of $mib MiB: CreateVolume takes ${calls[*]} s;" \
            "from its call to the first query ${queries[*]} s"
        loaded=$mib
    done
    remove pod/source pvc/source
}
