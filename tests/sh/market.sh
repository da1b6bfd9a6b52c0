# shellcheck shell=bash
# A server on a volume in a bucket, and a gateway, as docs/guides/market-data.md needs them; after
# gateway_db_lib.sh and remote.sh.

export PAGEFS_VOLUME=$m PGTZ=UTC PATH=$PGBIN:$PATH
PGPORT=$(free_port) && export PGPORT

# market_up MOUNT-OPTIONS [OPTION of the gateway…]
market_up() {
    local options=nowarm,idle=2s,$1 # an open past state keeps its pages for that long
    { test -e "$T/store/root" || quietly mkfs.pagefs "$s"; } && on local "$m" -o "$options" &&
        { test -d "$data" || pg_init "$data" -N; } && quietly pagefs pg start main -p "$PGPORT" &&
        gateway_start --volume "prices=$m" --max-replicas 4 "${@:2}" || bail 'no servers'
}

# Afterwards only the bucket has the volume.
market_down() {
    gateway_stop && quietly pagefs pg stop main && quietly pagefs umount "$m" &&
        rm -rf "$T/local" "$T/cache" || bail 'it does not stop'
}

kib() { du -skc "$@" | tail -n1 | cut -f1; }
home() { pagefs status -j | jq ".home.$1"; }
serving() { test "$(field live 'members | map(select(.state == "serving")) | length')" = "$1"; }
