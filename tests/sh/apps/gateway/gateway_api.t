#!/bin/bash
# tier: full
# pagefs-gateway needs no setup. Its HTTP API keeps each token to its rights, volumes and subtree,
# carries out a repeated call once, holds to its limits, and logs who did what.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
need_mounts
need curl jq openssl /usr/bin/python3
schema=/usr/share/openapi-specification/schemas/v3.0/schema.json
test -e $schema || skip_all "needs $schema"

# answers PATTERN NAME OPERATION [BODY [CURL'S OPTION…]]
answers() { like "$(gateway_call "${@:3}")" "^$1" "$2"; }
# field FILTER OPERATION [BODY]
field() { gateway_call "${@:2}" | cut -d' ' -f2- | jq -cr "$1"; }
get() { curl -sS --noproxy '*' --cacert "$PAGEFS_CA" "$@"; }
as() { PAGEFS_TOKEN=$1 "${@:2}"; }
branch() { quietly pagefs branch "$@" -V "$T/shop"; }
id_of() { pagefs branch list -V "$T/shop" --json | jq ".branches[] | select(.name == \"$1\").id"; }

# ---- the OpenAPI file ----------------------------------------------------------------------------

test -z "${WRITE_GOLDEN-}" || pagefs-gateway --openapi >"$top/docs/openapi.json"
ok 'docs/openapi.json is current (WRITE_GOLDEN=1 renews it)' \
    cmp <(pagefs-gateway --openapi) "$top/docs/openapi.json"
ok '... and valid' /usr/bin/python3 -m jsonschema -i "$top/docs/openapi.json" $schema
is "$(jq -c '. as $all | [.. | ."$ref"? // empty | ltrimstr("#/") / "/" | . as $path |
    select($all | getpath($path) | not)]' "$top/docs/openapi.json")" '[]' '... with its references'

# ---- no setup ------------------------------------------------------------------------------------

mkvol "$T/shop" && mount_vol "$T/shop" "$T/m" && mkvol "$T/vault" &&
    mount_vol "$T/vault" "$T/m2" || bail 'no mount'
echo old >"$T/m/branches/main/file" && sync "$T/m/branches/main/file"
early=$(pagefs branch list -V "$T/shop" --json | jq -r ".branches[0].head")
quietly pagefs snapshot create -V "$T/shop" secret-snapshot
echo new >>"$T/m/branches/main/file" && sync "$T/m/branches/main/file"
branch create team && branch create team-old --from team && branch create secret-branch

metrics=127.0.0.1:$(free_port)
gateway_start --metrics "$metrics" || bail 'no gateway'
root=$PAGEFS_URL admin=$PAGEFS_TOKEN
like "$(<"$gateway_log")" "PAGEFS_CA=$PAGEFS_CA.*PAGEFS_TOKEN=.*first-token.*pagefs db create" \
    'it says what to type'
is "$(stat -c %a "$T"/gateway/{first-token,tokens,tls/ca.key,tls/gateway.key} | xargs)" \
    '600 700 600 600' 'others can read no secret'
fails 1 "another gateway \(pid $gateway_pid\)" 'one gateway for a state directory' \
    pagefs-gateway --state-dir "$T/gateway" --listen 127.0.0.1:0 --pg-listen 127.0.0.1:0
fails 2 'go together' 'a certificate needs its key' pagefs-gateway --cert "$T/none"
answers '400 .*which volume' 'of several volumes, one must be named' branch.list
PAGEFS_URL=$root/shop
answers '200 .*"secret-branch"' 'a mounted volume is served under its name' branch.list
ok 'the OpenAPI file is served' cmp <(get "$root/v1/openapi.json" && echo) "$top/docs/openapi.json"
says '<html' '... and the page' get -L "$root/shop"
says '^ok' '... and /health' get "$root/health"

# ---- requests ------------------------------------------------------------------------------------

as '' answers '401 .*no token' 'no token' branch.list
as "${admin%?}x" answers 401 'a wrong secret' branch.list
answers '404 .*no operation' 'a row that names no right is no route' gc
answers 405 'only POST' branch.list '' -X GET
answers '400 .*not JSON' 'a bad body' branch.create '{'
answers "400 .*no field 'protect'; it has: name from expires_ns" 'a field of the owner' \
    branch.create '{"name": "x", "protect": true}'
answers "400 .*no field 'within'" 'a scope of its own' branch.list '{"within": {}}'
answers '403 .*other sites' "another site's page" branch.list '' -H 'Origin: https://a.example'
head -c 262145 /dev/zero >"$T/large"
answers 413 'a large body' branch.create "@$T/large"
answers 413 '... also in chunks' branch.create "@$T/large" -H 'Transfer-Encoding: chunked'
answers 200 'a span as text' branch.create '{"name": "brief", "expires_ns": "2h"}'
is "$(field '.expires_ns / 1e9 - now | . > 3600 and . <= 7200' branch.check '{"name": "brief"}')" \
    true '... counts from now'
is "$(field '.files[0].path' diff '{"a": "secret-snapshot", "b": "main"}')" file 'a long list'

# ---- rights and volumes --------------------------------------------------------------------------

usual=$(pagefs token create usual) reader=$(pagefs token create reader --rights list)
fails 1 "token 'usual' already" 'names are unique' pagefs token create usual
as "$reader" answers "403 .*lacks the right 'create'" 'a right is needed' \
    branch.create '{"name": "x"}'
as "$usual" answers "403 .*'admin'" '... also to make tokens' token.create '{"name": "x"}'
as "$usual" answers "403 .*'protected'.*default branch" 'the default branch is safe' \
    branch.restore '{"name": "main", "to": "secret-snapshot"}'
is "$(as "$usual" field .volumes gateway.volumes)" '["shop"]' "a token is for its URL's volume"
is "$(PAGEFS_URL=$root/vault as "$usual" gateway_call tree | sed s/vault/none/)" \
    "$(PAGEFS_URL=$root/none gateway_call tree)" '... and others look as if they were missing'
PAGEFS_URL=$root as "$usual" answers 200 '... so it need not name it' branch.names

# ---- subtrees ------------------------------------------------------------------------------------

team=$(PAGEFS_URL='' pagefs token create team --state-dir "$T/gateway" -V shop --subtree team \
    --rights list,create,reset,delete,history,admin --expires 1d)
PAGEFS_TOKEN=$team
is "$(field .parent branch.create '{"name": "pr"}')" team 'branches are made from the root'
is "$(field '[.branches[].name]' tree)" '["team","team-old","pr"]' 'only the subtree is listed'
for op in tree branch.list branch.names snapshot.list sizes db.list token.list; do
    gateway_call $op
done >"$T/seen"
is "$(grep -c ^200 "$T/seen") $(grep -cE 'main|secret|brief|usual' "$T/seen")" '7 0' \
    '... and no answer names anything else'
for op in 'branch.delete {"name":"N"}' 'resolve {"point":"N@-1s"}' 'sizes {"branch":"N"}' \
    'branch.create {"name":"x","from":"N"}' 'diff {"a":"pr","b":"N"}'; do
    body=${op#* } op=${op% *}
    is "$(gateway_call "$op" "${body/N/secret-branch}" | sed s/secret-branch/none/ | grep ^404)" \
        "$(gateway_call "$op" "${body/N/none}")" "$op: outside is like missing"
done
answers '400 .*subtree has no state' "a past that lies in the root's parent" \
    branch.create "{\"name\": \"x\", \"from\": \"pr@$early\"}"
answers 404 '... or a snapshot of it' branch.reset '{"name": "pr", "to": "secret-snapshot"}'
answers '403 .*root of the token' 'the root is safe' branch.delete '{"name": "team"}'
answers '403 .*subtree' 'logs need the whole volume' log '{"branch": "pr"}'
answers 200 'a reset within it' branch.reset '{"name": "pr", "discard": true}'

fails 1 "more than it has.*'superuser'" 'an admin gives no further right' \
    pagefs token create x --rights superuser
fails 1 "no volume 'vault'" '... volume' pagefs token create x -V vault
fails 1 "no branch 'main'" '... branch' pagefs token create x --subtree main
fails 1 outlast '... or time' pagefs token create x --expires never
json '[.subtree, .volumes, .rights]' '["team",["shop"],["list","create","reset","delete"]]' \
    '... and passes on its limits' pagefs token create child -V '*' --json
fails 1 "no token 'usual'" "it can't revoke a wider token" pagefs token revoke usual
floor=$(V=$T/shop control '{"op": "resolve", "point": "pr"}' | jq -r .lsn)
echo masked >"$T/m/branches/pr/file" && sync "$T/m/branches/pr/file"
head=$(V=$T/shop control '{"op": "resolve", "point": "pr"}' | jq -r .lsn)
# above FLOOR POINT: the code of the mount's answer, in a subtree of pr with this floor.
above() {
    V=$T/shop control "{\"op\": \"resolve\", \"point\": \"$2\", \
        \"within\": {\"roots\": [{\"id\": $(id_of pr), \"floor\": $1}]}}" | jq -r .error.code
}
branch create unmasked --from "pr@$floor" && branch create masked --from pr
at=$((0x${head%/*} << 32 | 0x${head#*/}))
is "$(for point in pr masked "pr@$floor" "masked@$floor" unmasked; do above $at "$point"; done |
    xargs) $(above 9223372036854775807 pr)" 'null null ERANGE ERANGE ENOENT ERANGE' \
    'nothing below a floor is in reach'
refusal() {
    V=$T/shop control "{\"op\": \"branch.delete\", \"name\": \"pr\", \"within\": \
        {\"protected\": true, \"roots\": [{\"id\": $(id_of pr), \"floor\": $at}]}}" |
        jq -r .error.text
}
is "$(refusal)" 'branch.delete: in use' '... or is named in an error'
branch delete unmasked
like "$(refusal)" 'delete them first: masked$' '... as branches in reach are'
branch delete masked
branch reset team && branch create fresh --from team
answers 404 'a root that was replaced behind its back is out of reach' \
    resolve '{"point": "fresh"}'
PAGEFS_TOKEN=$admin

# ---- revoked and expired -------------------------------------------------------------------------

says Revoked 'revoke' pagefs token revoke reader --state-dir "$T/gateway"
as "$reader" answers '401 .*revoked' '... at once' branch.list
brief=$(pagefs token create brief --expires 1h)
as "$brief" answers 200 'a token works' token.self
sed -i -E "s/(expires_ns\": )[0-9]+/\1$(date +%s%N)/" "$T/gateway/tokens/${brief:7:16}/token"
as "$brief" answers '401 .*expired' '... until its time has come' token.self
is "$(pagefs token list -H | cut -f1 | xargs)" 'admin brief child team usual' 'the list'
maker=$(pagefs token create maker --rights admin)
made=$(as "$maker" pagefs token create made --rights admin)
made=$(as "$made" pagefs token create made-too --rights admin)
says '^Revoked token maker, and with it made(-too)?, made(-too)?\.$' 'what a token has made' \
    pagefs token revoke maker
as "$made" answers 401 '... is revoked with it' token.self
as "$usual" answers 200 '... and nothing else' token.self
fails 1 "'volumes' has" 'an empty variable does not mean all volumes' pagefs token create x -V ''
fails 1 'no branch' '... or all branches' pagefs token create x --subtree ''

# ---- repeats -------------------------------------------------------------------------------------

reset=(branch.reset '{"name": "pr", "discard": true}' -H 'Idempotency-Key: one')
first=$(gateway_call "${reset[@]}") id=$(id_of pr)
made=$(gateway_call token.create '{"name": "once", "expires_ns": "1h"}' -H 'Idempotency-Key: two')
answers 422 'a key is for one request' branch.delete '{"name": "pr"}' -H 'Idempotency-Key: one'
answers 404 'after a refusal' branch.delete '{"name": "late"}' -H 'Idempotency-Key: three'
branch create late
answers 200 '... a repeat tries again' branch.delete '{"name": "late"}' -H 'Idempotency-Key: three'

says 'calls_total\{outcome="unauthorized"\} [1-9].*' 'metrics' get "http://$metrics/metrics"
like "$(<"$gateway_log")" \
    "token team from 127.0.0.1:[0-9]+: branch.delete on 'shop' name='team': 403 EACCES" \
    'the log says who did what, and the outcome'
secrets=(-e "${admin: -64}" -e "${team: -64}" -e "$(jq -r '.token[-64:]' <<<"${made#* }")")
is "$(grep -rlF "${secrets[@]}" "$gateway_log" "$T/gateway")" "$T/gateway/first-token" \
    'no secret is logged or stored'

# The mount stands still, so the gateway is killed with a call under way.
kept() { find "$T/gateway/tokens" -size 32c | grep -q .; }
daemon=$(daemon_pid "$T/shop") && kill -STOP "$daemon"
PAGEFS_URL=$root/shop spawn gateway_call branch.create '{"name": "cut"}' -H 'Idempotency-Key: four'
wait_for 60 kept
gateway_stop KILL
kill -CONT "$daemon"

# ---- a certificate of its own, and limits --------------------------------------------------------

certificate() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" \
        -addext subjectAltName=IP:127.0.0.1 -keyout "$T/key" -out "$T/cert" 2>/dev/null &&
        cp "$T/cert" "$T/$1.pem"
}
certificate first
gateway_start --volume "store=$T/m" --cert "$T/cert" --key "$T/key" --volume "$T/shop" --rate 1 ||
    bail 'no gateway'
PAGEFS_CA=$T/first.pem PAGEFS_URL=$root/shop
is "$(gateway_call "${reset[@]}") $(id_of pr)" "$first $id" 'no second reset after a restart'
is "$(gateway_call token.create '{"expires_ns":"1h","name":"once"}' -H 'Idempotency-Key: two')" \
    "$made" '... and a lost token is shown again'
answers '409 .*EUNKNOWN' 'a call that was cut off has no known outcome' \
    branch.create '{"name": "cut"}' -H 'Idempotency-Key: four'
is "$(field .volumes gateway.volumes)" '["store","shop"]' 'volumes can be named'

echo broken >"$T/cert" && kill -HUP "$gateway_pid"
ok 'a broken certificate is refused' wait_for 60 grep 'stays as it was' "$gateway_log"
says '^ok' '... and the old one stays' get "$root/health"
certificate second && kill -HUP "$gateway_pid" && wait_for 60 grep 'loaded again' "$gateway_log"
PAGEFS_CA=$T/second.pem says '^ok' 'SIGHUP loads a new one' get "$root/health"
PAGEFS_CA=$T/second.pem

# statuses TOKEN: of many calls on one connection.
statuses() {
    get -o /dev/null -w '%{http_code} %header{retry-after}\n' -H "Authorization: Bearer $1" -d '' \
        "$root/v1/token.self?[1-300]" | sort -u | xargs
}
is "$(statuses "$usual")" '200 429 1' 'a token has a rate'
is "$(statuses wrong)" '401 429 1' '... and so have bad tokens from one address'
answers 200 '... which holds up no other token' token.self
is "$(grep -c 'token usual' "$gateway_log")" 1 '... nor fills the log'

# More clients than the server has places: silent ones, and some that never end their body.
cat >"$T/idle.py" <<'END'
import resource, socket, ssl, sys, time
resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
tls, held = ssl.create_default_context(cafile=sys.argv[2]), []
for i in range(1400):
    s = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
    if i % 100 == 0:
        s = tls.wrap_socket(s, server_hostname="127.0.0.1")
        s.sendall(b"POST /v1/tree HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n{")
    held.append(s)
print("held", flush=True)
time.sleep(600)
END
if test -z "$SAN"; then # a thread for each is too much for the sanitizers
    spawn /usr/bin/python3 "$T/idle.py" "$gateway_port" "$PAGEFS_CA"
    ok 'many idle clients' wait_for 120 grep held "$T/spawn.$!.log"
    answers 200 '... silence nobody' token.self
fi
ok 'it ends cleanly' gateway_stop
done_testing
