# shellcheck shell=bash
# A database's life in a cloud, for the tests that have sourced clouds.sh. Machines are directories.
# shellcheck source=tests/sh/remote.sh
. "$top/tests/sh/remote.sh"
# shellcheck source=tests/sh/quorum.sh
. "$top/tests/sh/quorum.sh"
# shellcheck source=tests/sh/served.sh
. "$top/tests/sh/served.sh"
need_postgres
port=$(free_port)

add_orders() { sql "$port" "insert into orders select generate_series($1, $2)" >/dev/null; }
total() { sql "$port" 'select count(*), sum(n) from orders'; }
start_in() { rm -f "$1/postmaster.pid" && pg_start "$1" "$port" shared_buffers=16MB; }

# lives_in URL
lives_in() {
    local server
    s=$1
    says 'on any machine' 'a volume is made' mkfs.pagefs "$s"
    on a "$T/a.m" -o branch=main,journal_upload_interval=1h &&
        pg_init "$T/a.m" -N --data-checksums && start_in "$T/a.m" &&
        sql "$port" 'create table orders (n int primary key)' && add_orders 1 1000 ||
        bail 'no database'
    server=$(head -n1 "$T/a.m/postmaster.pid")
    kill9_daemon "$T/a"
    pg_kill9 "$server"
    umount_vol "$T/a.m"
    rm -rf "$T/a" "$T/cache"

    fails 1 takeover "another machine doesn't just write there" try_mount b
    ok '... but takes over' on b "$T/b.m" -o branch=main,takeover || bail 'it is lost'
    ok '... and Postgres recovers from the bucket alone' start_in "$T/b.m" || bail 'it is lost'
    outputs '... with all orders' '1000|500500' total
}

try_mount() { on "$1" "$T/$1.m" -o branch=main >&2; }

# is_backed_up_to URL: by the mount, while Postgres runs.
is_backed_up_to() {
    ok 'a backup' pagefs backup create "$s" "$1"
    add_orders 1001 2000
    ok '... and another' pagefs backup create "$T/b" "$1"
    json '[.expired[].number]' '[1]' 'the first expires' pagefs backup expire -j --keep 0 "$1"
    ok '... and the rest is intact' pagefs backup verify "$1"
    pg_stop "$T/b.m" || bail "Postgres doesn't stop"
    ok 'a restore' pagefs backup restore "$1" "$T/restored"
    mount_vol "$T/restored" "$T/restored.m" -o branch=main && start_in "$T/restored.m" ||
        bail 'no restored database'
    outputs '... has all orders' '2000|2001000' total
    pg_stop "$T/restored.m" immediate && umount_vol "$T/restored.m"
}

is_fenced() { ! { echo old >"$1/writer" && sync "$1/writer"; }; }

# The first writer is busy, and keeps replacing the root that the second must claim.
fences_a_writer() {
    local writer
    wait_for 120 is_fenced "$T/b.m" &
    writer=$!
    adopt "$writer"
    ok 'a second writer takes over' on c "$T/c.m" -o branch=main,takeover || bail 'it is kept out'
    echo new >"$T/c.m/writer" && sync "$T/c.m/writer"
    ok '... and the first is fenced' wait "$writer"
    umount_vol "$T/b.m"
    umount_vol "$T/c.m"
    outputs "... whose writes don't count" new pagefs cat -V "$s" main:writer
    ok '... and all objects are there' pagefs check --objects "$s"
}

# serves_volumes URL
serves_volumes() {
    local hosts server
    hosts=127.0.0.1:$(free_port)
    certificates && quietly pagefs cert pageserver "$certs" ps '*' "$hosts" &&
        sk_make 1 "127.0.0.1:$(free_port)" && sk_start 1 --reserve 64M || bail 'no safekeeper'
    export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key
    certificate=ca=$PAGEFS_CA,cert=$PAGEFS_CERT,key=$PAGEFS_KEY
    serve pageserver "${hosts#*:}" pagefs-pageserver --volumes "$1" --listen "$hosts" \
        -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key" \
        -o "local=$T/ps,cache_dir=$T/ps.cache,cache_size=64,journal_upload_interval=1"
    server=$!
    ok 'a pageserver makes a volume below its prefix' pagefs volume create "pagefs://$hosts/shop"
    ps_address=$hosts/shop elsewhere shop branch=main,nodiskcache || bail 'no served mount'
    echo sold >"$T/shop/stock" && sync "$T/shop/stock" && umount_vol "$T/shop"
    ok '... and publishes its writes' wait_for 60 has_stock "$1/shop"
    says '^shop' '... a scan finds it' pagefs volume list -H --scan -V "pagefs://$hosts"
    ok '... and it is purged' pagefs volume delete --purge --force "pagefs://$hosts/shop"
    fails 1 'purged|no volume|no root' '... from the bucket' pagefs cat -V "$1/shop" main:stock
    end_process TERM "$server"
}

has_stock() { test "$(pagefs cat -V "$1" main:stock)" = sold; }

keeps_secrets() {
    not_ok 'no log and no local file has a secret' \
        grep -rlE 's3cret|t0ken|sig=' "$T"/{b,c,pageserver}.log "$T"/{b,c}/{home,lock} "$T/ps"
}
