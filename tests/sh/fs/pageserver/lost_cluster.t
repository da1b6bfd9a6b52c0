#!/bin/bash
# All machines of a cluster are lost. From the bucket's URL and its keys, each message leads on to
# the next command, until Postgres commits again.
# tier: full
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../bucket.sh"
need_postgres
need_helpers
need pagefs-safekeeper pagefs-pageserver
bucket_up
hide /srv 755 && cd "$T" || bail 'no /srv'

base=s3://plain/volumes at=127.0.0.1:$(free_port) port=$(free_port)
certificates && quietly pagefs cert pageserver "$certs" ps '*' 127.0.0.1 || bail 'no certificates'
for i in 1 2 3; do
    sk_make "$i" "127.0.0.1:$(free_port)" && sk_start "$i" --reserve 64M || bail 'no safekeeper'
done
certificate=ca=$certs/ca.pem,cert=$certs/writer.pem,key=$certs/writer.key
client() { pagefs "$@" --ca "$certs/ca.pem" --cert "$certs/writer.pem" --key "$certs/writer.key"; }
serve() {
    spawn pagefs-pageserver --volumes "$base" --listen "$at" \
        -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key,local=$T/ps"
    pageserver=$!
    wait_for 60 client volume list "pagefs://$at" || bail 'no pageserver'
}
serve
for name in old shop web; do quietly client volume create "pagefs://$at/$name"; done
quietly client volume delete "pagefs://$at/old"
# The volume web has safekeepers, but is closed when the cluster is lost.
quietly client status "pagefs://$at/web" && end_process TERM "$pageserver" && serve

export PGHOST=/var/run/postgresql
hide /var/run/postgresql 1777
mkdir "$T/host" "$T/m"
spawn pagefs ha run "pagefs://$at/shop" "$T/host" --cold --initdb --set "port=$port" \
    --set listen_addresses= -o "$certificate,local=$T/host.state"
agent=$!
ask() { as_postgres "$PGBIN/psql" -p "$1" -XAtqc "$2"; }
wait_for 120 ask "$port" 'create table orders as select 42' && quietly pagefs sync "$T/host" ||
    bail 'no orders'
postmaster=$(head -n1 "$T/host/data/postmaster.pid")
end_process KILL "$agent" "$pageserver" "${sk_pid[@]}" && wait_for 60 gone "$postmaster"
umount -l "$T/host" && rm -r "$certs" "$T/ps"

says_no_mkfs() { unlike "$err" mkfs '... without mkfs'; }
fails 1 "below it: volumes \(a cluster's prefix\).*pagefs status $base" \
    'the bucket names the prefix' pagefs status s3://plain
says_no_mkfs
commands=" shop, web\..*pagefs recover .* $base/shop.*mount .*pagefs pg start"
for command in 'branch list -V' 'pg start main -V' 'cluster status -V' 'volume list' 'status'; do
    # shellcheck disable=SC2086 # several words
    run pagefs $command "$base"
    like "$code $err" "^[12] .*$commands" "the prefix names its volumes, and the way on: $command"
done
steps=${err##*here: }
fails 32 "$commands" '... mount' mount.pagefs "$base" "$T/m"
fails 32 "$commands" '... takeover' pagefs takeover "$base" "$T/m"
fails 1 "$commands" '... mkfs' mkfs.pagefs "$base"
fails 32 "refused.*lost for good.*pagefs recover .* $base/shop" \
    'a takeover of a volume says it too' pagefs takeover "$base/shop" "$T/m"
spawn mount.pagefs "$base/web" "$T/m" -o "local=$T/web" -f
ok '... and so does a mount that waits' wait_for 60 grep 'pagefs recover' "$T/spawn.$!.log"
end_process TERM $!

like "$steps" '^pagefs recover [^;&]*; mount [^;&]* && pagefs pg start [^;&]*$' \
    'it takes three commands'
run bash -c "$steps"
like "$out" 'new root.*mount --mkdir' '... of which the first repeats the others'
is "$code" 0 '... and the last succeeds' || diag "$out$err"
adopt "$(head -n1 /srv/shop/data/postmaster.pid)"
port=$(sed -n 4p /srv/shop/data/postmaster.pid)
outputs '... Postgres has its data, and commits' $'42\n43' \
    ask "$port" 'insert into orders values (43); table orders'
json '.branches[0].role' original '... as the original' pagefs branch list -j -V /srv/shop
quietly pagefs pg stop -V /srv/shop main && umount /srv/shop

quietly pagefs backup create "$base" s3://plain/backup
fails 1 'backup of a cluster.*shop, web.*backup restore' "a cluster's backup says what it is" \
    pagefs status s3://plain/backup
done_testing
