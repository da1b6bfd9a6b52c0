#!/bin/bash
# tier: full
# sanitizers: address
# pagefs cert: what it makes, what it says of it, and what it refuses.
. "$(dirname "$0")/../../lib.sh"
need jq mandoc
cd "$T" || exit
uuid=0a1b2c3d-1111-2222-3333-444455556666

# shows FILTER WANTED NAME FILE: what jq makes of its description.
shows() {
    run pagefs cert show --json "$4"
    is "$(jq -cr "$1" <<<"$out" 2>&1)" "$2" "$3"
}

days='((.ends | fromdate) - (.begins | fromdate)) / 86400 | floor'
days_left='((.ends | fromdate) - now) / 86400 | ceil'

# ---- help ----------------------------------------------------------------------------------------

run pagefs help --all
help=$out
manual=$(mandoc -T ascii "$top/man/pagefs-cert.8" | col -b) || bail 'no manual page'
for command in cert\ {cluster,init,safekeeper,volume,show}; do
    like "$help" "  $command " "pagefs help --all lists $command"
    # shellcheck disable=SC2086
    says "Usage: pagefs $command (DIR|FILE).*Exit codes: 0 .*1 .*2 wrong usage" \
        "pagefs $command --help" pagefs $command --help
    # shellcheck disable=SC2086
    fails 2 "operand is missing.*Try 'pagefs $command --help'" "$command: nothing" pagefs $command
    # shellcheck disable=SC2086
    fails 2 "unrecognized option '--frob'" "$command: --frob" pagefs $command --frob
    like "$manual" "$command dir|$command file" "... is in the manual page"
done
fails 2 'Usage: pagefs cert COMMAND.*cert cluster' 'half a command' pagefs cert
fails 2 "operand is missing" 'cluster: no host' pagefs cert cluster d
fails 2 "operand is missing" 'safekeeper: no host' pagefs cert safekeeper d n
fails 2 "operand is missing" 'volume: no volume' pagefs cert volume d n
fails 2 "'e' is one operand too many" 'init: two directories' pagefs cert init d e
fails 2 "'e' is one operand too many" 'show: two files' pagefs cert show d e
ok 'a span as people write it' pagefs cert init spans -d '30 days'
like "$(openssl x509 -in spans/ca.pem -noout -enddate)" "$(date -ud '30 days' +%Y) GMT" '... counts'
for number in 0 -1 x 1x 36501 '' 99999999999999999999; do
    fails 2 "a number from 1 to 36500" "--days '$number'" pagefs cert init d "--days=$number"
done
ok 'nothing was made' test ! -e d

# ---- a CA, and what it signs ---------------------------------------------------------------------

says 'd/ca.pem, .key +the CA' 'init' pagefs cert init d
is "$(stat -c '%n %a' d d/*)" "d 700
d/ca.key 600
d/ca.pem 644" 'modes'
shows '[.ca, .safekeeper, .volumes, .hosts, .expired]' '[true,false,[],[],false]' '... a CA' \
    d/ca.pem
shows '.subject == .issuer' true '... of its own' d/ca.pem
shows "$days" 3650 '... for ten years' d/ca.pem
ca=$(jq -r .subject < <(pagefs cert show -j d/ca.pem))
before=$(cat d/*)
fails 1 'd/ca.pem already exists' 'a second init is refused' pagefs cert init d
is "$(cat d/*)" "$before" '... and has changed nothing'

says 'd/sk.pem, .key +a safekeeper at db.example' 'safekeeper' \
    pagefs cert safekeeper d sk db.example:5454 10.0.0.1 '[fe80::1]:5454' fe80::2
is "$(stat -c %a d/sk.key)" 600 '... its key is nobody else'\''s'
shows '[.subject, .ca, .safekeeper, .volumes, .hosts]' \
    '["sk",false,true,[],["db.example","10.0.0.1","fe80::1","fe80::2"]]' '... as it was asked for' \
    d/sk.pem
shows .issuer "$ca" '... signed by the CA' d/sk.pem
shows "$days" 1095 '... for three years' d/sk.pem
ok 'safekeeper on this machine' pagefs cert safekeeper d local 127.0.0.1:5454
shows '.hosts | join(" ")' 'localhost 127.0.0.1 ::1' '... by all its names' d/local.pem

says 'd/ps.pem, .key +a pageserver at ps.example' 'pageserver' \
    pagefs cert pageserver d ps "$uuid" ps.example:5455
shows '[.safekeeper, .volumes, .hosts]' "[false,[\"$uuid\"],[\"ps.example\"]]" \
    '... as it was asked for' d/ps.pem

says "d/w.pem, .key +mounts of ${uuid^^}" 'volume' pagefs cert volume d w "${uuid^^}" --days 7
shows '[.subject, .ca, .safekeeper, .volumes, .hosts]' "[\"w\",false,false,[\"$uuid\"],[]]" \
    '... as it was asked for' d/w.pem
shows "$days_left" 7 '... for a week' d/w.pem
ok 'volume: several' pagefs cert volume d w2 "$uuid" "${uuid/0a/0b}"
shows '.volumes | length' 2 '... are in it' d/w2.pem
says 'mounts of all volumes' 'volume: all' pagefs cert volume d all '*'
shows .volumes '["*"]' '... says so' d/all.pem
ok 'longer than the CA' pagefs cert volume d long '*' --days 36500
is "$(pagefs cert show -j d/long.pem | jq .ends)" "$(pagefs cert show -j d/ca.pem | jq .ends)" \
    '... ends with it'

says "subject +sk.*issuer +$ca.*allows +to be a safekeeper.*hosts +db.example, 10.0.0.1.* in " \
    'show' pagefs cert show d/sk.pem
says "allows +to write volume $uuid" '... a volume' pagefs cert show d/w.pem
says "allows +to write all volumes" '... all volumes' pagefs cert show d/all.pem
says "allows +to sign certificates" '... a CA' pagefs cert show d/ca.pem

# ---- less than everything ------------------------------------------------------------------------

says 'mounts as reader of all volumes' 'a reader' pagefs cert volume d reader '*' --role reader
shows '[.volumes, .rights]' '[[],[{"role":"reader","volume":"*"}]]' '... owns nothing' d/reader.pem
says "allows +to read all volumes" '... says so' pagefs cert show d/reader.pem
ok 'two branches' pagefs cert volume d two "$uuid" -b 5 --branch 7
shows '[.rights[] | .role, .branch]' '["writer",5,"writer",7]' '... for a writer' d/two.pem
says "allows +to write branch number 5 of volume $uuid" '... says so' pagefs cert show d/two.pem
like "$(openssl x509 -in d/two.pem -noout -text)" "URI:pagefs:writer:$uuid:5" '... to all tools'
fails 2 'owner, writer, compute or reader' 'no such role' pagefs cert volume d no '*' --role x
fails 2 'unrecognized option' 'only for mounts' pagefs cert safekeeper d no a --role reader
fails 1 'only a writer or reader of one volume' 'all volumes' pagefs cert volume d no '*' -b 5
fails 1 'only a writer or reader of one volume' 'an owner' \
    pagefs cert volume d no "$uuid" -b 5 --role owner
fails 1 'goes with one volume' 'two volumes' pagefs cert volume d no "$uuid" "$uuid" -b 5
for branch in main 0 -1 5x 4294967295 99999999999999999999999999999999999999999999999999999 ''; do
    fails 1 'pagefs branch list --json' "branch '$branch'" \
        pagefs cert volume d no "$uuid" "--branch=$branch"
done

# ---- replaced only when that is asked for --------------------------------------------------------

before=$(cat d/*)
fails 1 'd/sk.pem already exists' 'the same safekeeper again' pagefs cert safekeeper d sk b
rm d/w.pem
fails 1 'd/w.key already exists' 'a key without its certificate' pagefs cert volume d w "$uuid"
ok 'with --force' pagefs cert volume d w "$uuid" --force
ok 'a renewal' pagefs cert safekeeper -f d sk db2.example
shows .hosts '["db2.example"]' '... is another certificate' d/sk.pem
is "$(stat -c %a d/sk.key)" 600 '... with as secret a key'
outputs 'nothing else is left in the directory' '' find d -type f ! -name '*.pem' ! -name '*.key'

# ---- what can't be -------------------------------------------------------------------------------

for name in ca .x -- -x a/b '' 'a b' "$(printf 'n%.0s' {1..49})"; do
    fails 1 "can't be the name of a certificate" "name '$name'" \
        pagefs cert volume -- d "$name" "$uuid"
done
for host in 'a b' '*.example' a/b '' 'a,DNS:b' host:99999 host:x '[::1' 'ü.example'; do
    fails 1 "host|port|HOST" "host '$host'" pagefs cert safekeeper d bad "$host"
    fails 1 "host|port|HOST" "cluster: host '$host'" pagefs cert cluster d2 good "$host"
done
ok '... has made no cluster' test ! -e d2
for volume in x "${uuid}0" "${uuid%?}" '**' ''; do
    fails 1 'UUID' "volume '$volume'" pagefs cert volume d bad "$volume"
done
ok 'none of them was made' test ! -e d/bad.pem -a ! -e d/bad.key
fails 1 'none/d: No such file' 'no parent directory' pagefs cert init none/d
fails 1 'e/ca.pem: No such file' 'no CA' pagefs cert volume e w '*'
mkdir other && cp d/ca.pem other/ && pagefs cert init third >/dev/null && cp third/ca.key other/
fails 1 "ca.key is not its key" 'the key of another CA' pagefs cert volume other w '*'
cp d/sk.pem other/ca.pem && cp d/sk.key other/ca.key
fails 1 "not a CA certificate" 'a safekeeper is no CA' pagefs cert volume other w '*'
fails 1 'none.pem: No such file' 'show: no file' pagefs cert show none.pem
fails 1 'd/ca.key: not a PEM certificate' 'show: a key' pagefs cert show d/ca.key
head -c 1000 /dev/urandom >garbage
fails 1 'garbage: not a PEM certificate' 'show: garbage' pagefs cert show garbage
fails 1 'Is a directory|not a PEM certificate' 'show: a directory' pagefs cert show d
fails 1 'cannot write' 'a full standard output' bash -c 'pagefs cert show d/sk.pem >/dev/full'
if test "$(id -u)" = 0; then
    cp "$(command -v pagefs)" "$T/pagefs-for-all"
    fails 1 'ermission denied' 'somebody else' setpriv --reuid=65534 --regid=65534 --clear-groups \
        "$T/pagefs-for-all" cert volume "$T/d" mine '*'
fi

# ---- a cluster -----------------------------------------------------------------------------------

says 'safekeeper-3.pem, .key +a safekeeper at localhost.*ca.key' 'cluster' \
    pagefs cert cluster c sk1.example 10.0.0.2:5454 localhost:5455
is "$(cd c && echo *.pem)" 'ca.pem safekeeper-1.pem safekeeper-2.pem safekeeper-3.pem volumes.pem' \
    '... all that it takes'
is "$(stat -c %a c/*.key | sort -u)" 600 '... with secret keys'
shows .hosts '["10.0.0.2"]' '... for these hosts' c/safekeeper-2.pem
shows .volumes '["*"]' '... and all volumes' c/volumes.pem
fails 1 'already exists' 'again' pagefs cert cluster c a b c
ok 'again with --force' pagefs cert cluster c a b --force --days 30
shows .hosts '["b"]' '... is another one' c/safekeeper-2.pem
is "$(pagefs cert show -j c/safekeeper-2.pem | jq .issuer)" \
    "$(pagefs cert show -j c/ca.pem | jq .subject)" '... with another CA'
shows "$days_left" 3650 '... which --days is not about' c/ca.pem
says 'EXPIRED|in 30 d|in 29 d' '... but all the others' pagefs cert show c/volumes.pem

# ---- completion ----------------------------------------------------------------------------------

completes cert ce
completes 'cluster' cert cl
completes '--force' cert init --fo
completes 'd/sk.pem' cert show d/sk.p

done_testing
