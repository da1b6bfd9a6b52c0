#!/bin/bash
# tier: integration
# pagefs cluster init: who gets which files and keys, and what a second run keeps. The scripts only
# unpack here; guides.t runs them on hosts.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need openssl promtool

cd "$T" || exit
unset "${!AWS_@}"
dir=$T/pagefs-cluster
init() { pagefs cluster init "$@"; }
unpack() { DESTDIR=$T/${2-$1} sh <"$dir/$1.sh"; }
keys_of() { (cd "$T/$1/etc/pagefs/cluster" && echo *.key); }
sums() { (cd "$dir" && sha256sum ca.* store.env shop.password replication.secret); }

# ---- mistakes ------------------------------------------------------------------------------------

fails 1 'has no cluster' 'nothing to renew' init
fails 1 'Give --store' 'no store' init a b c
fails 1 'must be like s3://' 'a directory' init a b c --store /srv/volumes
fails 1 'only letters' 'a store with a blank' init a b c --store 's3://b/p x'
fails 1 'three hosts' 'two hosts' init a b --store s3://b/p
fails 1 'three hosts' '... also if one is named twice' init a b A --store s3://b/p
fails 1 'without a user' 'a login' init a b root@c --store s3://b/p
fails 1 'other hosts reach it' 'loopback' init a b localhost --store s3://b/p
fails 1 "can't be the volume" 'a path as a volume' init a b c --store s3://b/p --postgres ../x
fails 1 'both be mounted' 'two volumes in one place' init a b c -s s3://b/p -p x-y -p x_y
ok '... and nothing was written' test ! -e "$dir"

# ---- three hosts ---------------------------------------------------------------------------------

# shellcheck disable=SC2016 # it must stay as it is
secret='s3cr$t`x`"/+'
AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=$secret \
    says $'a +safekeeper, pageserver, compute\nb +safekeeper, page.*\nc +safekeeper, compute' \
    'three hosts' init a b c --store s3://b/p/ --postgres shop
for host in a b c; do unpack $host; done
is "$(keys_of a); $(keys_of c)" \
    'pageserver.key postgres.key safekeeper.key; compute.key postgres.key safekeeper.key' \
    '... have the keys of their roles'
is "$(grep -rlF -e "$secret" a b c | xargs)" \
    'a/etc/pagefs/pageserver-cluster.conf b/etc/pagefs/pageserver-cluster.conf' \
    "... only pageservers the store's"
not_ok "... none the authority's key, or the password" \
    grep -rlF -e "$(sed -n 3p "$dir/ca.key")" -e "$(<"$dir/shop.password")" a b c
is "$(grep -rlF -e "$(sed -n 3p a/etc/pagefs/cluster/safekeeper.key)" . | sort | xargs)" \
    './a/etc/pagefs/cluster/safekeeper.key ./pagefs-cluster/a.sh' '... and no key is elsewhere'
is "$(grep -rlF -e PRIVATE -e "$secret" -e SCRAM -e password= -f "$dir/replication.secret" \
    a b c "$dir" | xargs stat -c %a | sort -u)" 600 '... only their owners can read secrets'
test "$(id -u)" != 0 || ! id postgres >"$T/.out" 2>&1 ||
    is "$(stat -c %U a/etc/pagefs/cluster/{postgres,pageserver}.key | xargs)" 'postgres root' \
        "... Postgres has only its own"
is "$(openssl x509 -in a/etc/pagefs/cluster/postgres.pem -noout -ext subjectAltName | sed 1d |
    xargs)" DNS:a '... which gives no right to a volume'
like "$(<c/etc/pagefs/safekeeper-cluster.conf)" 'id = 3.*trim = yes' '... safekeepers trim'
ok '... hosts of Postgres share a secret' \
    cmp "$dir/replication.secret" "c$(sed -n 's/^secret = //p' c/etc/pagefs/client.conf)"
is "$(grep -lx StartLimitIntervalSec=0 a/etc/systemd/system/*/* | wc -l)" 3 '... no unit gives up'
sed /rule_files/d "$dir/prometheus.yml" >prometheus.yml
ok '... Prometheus accepts the targets' promtool check config prometheus.yml
fails 1 'this is a of .*is for b of' "another host's script" unpack b a
mkdir -p used/srv/shop && touch used/srv/shop/mine
fails 1 "/srv/shop isn't empty" 'files where the volume would be mounted' unpack a used
head -c -40 "$dir/a.sh" | DESTDIR=$T/cut sh 2>"$T/.err"
ok 'a script that is cut short does nothing' test ! -e cut

echo "cluster = pagefs://127.0.0.1:$(free_port)" >client.conf
fails 1 'no pageserver serves' "a gateway's PAGEFS_CA doesn't keep a command from its cluster" \
    env PAGEFS_CLIENT_CONF=client.conf PAGEFS_URL=https://gateway PAGEFS_CA=ca.pem \
    pagefs volume list

# ---- again ---------------------------------------------------------------------------------------

before=$(sums) old=$(<c/etc/pagefs/cluster/safekeeper.pem)
echo 'quota = 1T' >>c/etc/pagefs/safekeeper-cluster.conf
AWS_ACCESS_KEY_ID=mine says $'d +compute\ne +spare-safekeeper' 'more hosts' \
    init c b a d --safekeepers e --pageservers c --postgres shop
is "$(sums)" "$before" "... what can't be made again is kept"
fails 0 'safekeeper-cluster.conf was edited' '... and so is a file that was edited' unpack c
like "$(<c/etc/pagefs/safekeeper-cluster.conf)" 'id = 3.*quota' '... as it was'
ok '... certificates are new' test "$(<c/etc/pagefs/cluster/safekeeper.pem)" != "$old"
unpack a
like "$(<a/etc/pagefs/pageserver-cluster.conf)" \
    'safekeepers=a:5454\+b:5454\+c:5454,pageservers=a:5455\+b:5455\+c:5455,' '... lists are current'
is "$(cd a/etc/pagefs/cluster/installed && echo outdated-*)" \
    'outdated-pagefs-ha@srv-shop outdated-pagefs-pageserver@cluster' '... and restart what has them'
sed -i '/^host = e/d' "$dir/cluster.conf" && quietly init --safekeepers f
ok "a retired safekeeper's id isn't used again" grep -x 'id = 6' "$dir/f.sh"
fails 1 'has its volumes in s3://b/p;' 'another store' init --store s3://b/q
mv "$dir/ca.key" .
fails 1 'from a backup.*ca.key' "without the authority's key" init
ok '... no other is made' test ! -e "$dir/ca.key"

# ---- zones ---------------------------------------------------------------------------------------

dir=$T/zoned
zoned() { init -d "$dir" -s s3://b/p "$@"; }
fails 1 'has no host z' 'a zone with a stranger' zoned p q r --zone a=p,z
says $'q +compute; in zone a\nr +safekeeper, pageserver.*commits survive.*reads survive' \
    'zones take turns in giving servers' zoned p q r s --zone a=p,q --zone b=r --zone c=s
unpack r
is "$(grep -rlE 'zone ?= ?b' r | sort | xargs -n1 basename | xargs)" \
    'client.conf pageserver-cluster.conf safekeeper-cluster.conf' '... and a host knows its own'
fails 0 'warning: commits would STOP with the loss of zone a' 'a host moves' zoned --zone a=s

# ---- an authority that ends soon -----------------------------------------------------------------

dir=$T/short
quietly pagefs cert init "$dir" --days 20 && quietly pagefs cert volume "$dir" early '*'
cp "$dir/ca.pem" early-ca.pem
says 'get no keys' 'no keys for the store' init 10.0.0.1 10.0.0.2 fd00::3 -s s3://b/p -d "$dir"
ok 'an authority is extended' openssl x509 -noout -checkend 99999999 -in "$dir/ca.pem"
ok '... it accepts old certificates' openssl verify -CAfile "$dir/ca.pem" "$dir/early.pem"
ok '... and the old one new ones' openssl verify -CAfile early-ca.pem "$dir/admin.pem"
done_testing
