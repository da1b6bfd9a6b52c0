#!/bin/bash
# tier: full
# A token changes only its own databases, and the URLs that it has obtained end with it.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" && mkvol "$T/vault" && mount_vol "$T/vault" "$T/m2" ||
    bail 'no mount'
make_shop fsync=off <<<'create role app; create table notes (note text)'
start() {
    gateway_start --volume "$T/shop" --volume "$T/vault" || bail 'no gateway'
    root=$PAGEFS_URL PAGEFS_URL=$PAGEFS_URL/shop
}
start
as() { PAGEFS_TOKEN=$1 pagefs "${@:2}"; }
refused() { fails 2 'password authentication failed' "$1" at "$2" ''; }
revoke_here() { pagefs token revoke "$1" --state-dir "$T/gateway"; }
# session URL: a client that runs a statement; its id is in $!.
session() {
    spawn "$PGBIN/psql" -XAtqw -c 'select 1' -c 'select pg_sleep(3600)' "$1"
    wait_for 60 grep -q 1 "$T/spawn.$!.log"
}

# ---- volumes -------------------------------------------------------------------------------------

PAGEFS_URL=$root fails 1 '2 were found: add --volume' 'a token must name one of several volumes' \
    pagefs token create wide
PAGEFS_URL=$root json '.volumes[]' '*' '... or ask for all' pagefs token create wide -V '*' --json

# ---- whose database it is ------------------------------------------------------------------------

ann=$(pagefs token create ann) bob=$(pagefs token create bob)
hers=$(as "$ann" db create staging) && hers_app=$(as "$ann" db url staging --role app) &&
    report=$(as "$ann" db create report --read-only) &&
    at "$hers" "insert into notes values ('kept')" || bail 'no database'
for words in reset delete rotate stop url create 'set --read-only'; do
    # shellcheck disable=SC2086 # several words
    fails 1 "belongs to token 'ann'" "no db $words by another token" as "$bob" db $words staging
done
like "$(PAGEFS_TOKEN=$bob gateway_call branch.set '{"name": "staging", "expires_ns": "1s"}')" \
    "^403 .*belongs to token" '... nor can it let the branch expire'
like "$(PAGEFS_TOKEN=$ann gateway_call branch.set '{"name": "staging", "expires_ns": "1d"}')" \
    '^200' '... as the owner can'
his=$(as "$bob" db create copy --from staging)
outputs 'another token gets a copy' kept at "$his" 'table notes'
outputs '... and a URL that only reads' "$report" as "$bob" db url report
fails 0 'has a new URL' '... which ends when it would write' as "$ann" db set report --read-write
refused '... for all who have it' "$report"
quietly as "$ann" db set report --read-only && report=$(as "$ann" db url report)

# ---- revoking ------------------------------------------------------------------------------------

session "$his" && his_session=$!
session "$hers" && her_session=$!
says 'have ended: (staging, report|report, staging)\.' 'revoking names the databases' \
    pagefs token revoke ann
ok "... and ends the token's session" wait_for 10 ended "$her_session"
refused '... and its URL' "$hers"
refused '... also that of a role' "$hers_app"
refused '... or of a read-only database' "$report"
not_ok "other tokens' sessions go on" ended "$his_session"
outputs 'the data stays, under a new URL' kept at "$(pagefs db url staging)" 'table notes'
outputs '... also for a role' app at "$(pagefs db url staging --role app)" 'select user'
outputs '... and what was read-only stays so' t \
    at "$(pagefs db url report)" 'select pg_is_in_recovery()'
fails 1 "belongs to token 'ann'" "the database isn't everybody's now" as "$bob" db reset staging
ann=$(pagefs token create ann)
ok '... but passes to a token of the same name' as "$ann" db reset staging
refused "the old URL doesn't come back by a reset" "$hers"

says 'have ended: copy' 'revoking in the state directory' revoke_here bob
refused '... has ended the URL when it returns' "$his"
ok '... and the session' wait_for 10 ended "$his_session"

maker=$(pagefs token create maker --rights admin,create)
url=$(as "$(as "$maker" token create made)" db create made) && at "$url" '' || bail 'no database'
quietly pagefs db stop made && quietly pagefs token revoke maker
refused "a sleeping database's URL ends with the maker of its token" "$url"

# ---- expiry --------------------------------------------------------------------------------------

brief=$(pagefs token create brief --expires 1h)
url=$(as "$brief" db create brief) && session "$url" && brief_session=$!
sed -i -E "s/(expires_ns\": )[0-9]+/\1$(date +%s%N)/" "$T/gateway/tokens/${brief:7:16}/token"
ok 'a session ends when its token expires' wait_for 30 ended "$brief_session"
refused '... and so does the URL' "$url"

# ---- during a reset, which has been built with the old password ----------------------------------

echo "insert into notes select pg_sleep(max(seconds)) from delay" >"$T/mask.sql"
sql "$port" 'create table delay as select 0 as seconds' -d shop
url=$(as "$(pagefs token create masker --rights create,mask)" db create slow --mask "$T/mask.sql")
sql "$port" 'update delay set seconds = 3' -d shop
spawn pagefs db reset slow
reset=$!
wait_for 60 has_field slow state masking
quietly pagefs token revoke masker
wait "$reset"
refused 'a URL that ends during a reset stays ended' "$url"
ok '... and the new one works' at "$(pagefs db url slow)" ''

# ---- while no gateway runs -----------------------------------------------------------------------

url=$(as "$ann" db url staging) && at "$url" '' &&
    old=$(as "$(pagefs token create early)" db create early) && other=$(pagefs db create other) ||
    bail 'no database'
gateway_stop KILL
quietly revoke_here ann
for name in early other; do # as pagefs 0.8 has written them
    record=$T/gateway/db/$(jq -r "select(.branch == \"$name\") | input_filename" \
        "$T"/gateway/db/*.json | xargs basename)
    jq 'del(.url_tokens)' "$record" >"$T/record" && cat "$T/record" >"$record"
done
start
refused 'a server that has outlived the gateway refuses the URL, too' "$url"
ok 'the URLs of an older record stay' at "$old" ''
quietly pagefs token revoke early
refused '... until the token that has created the database ends' "$old"
ok '... and no other' at "$other" ''
ok 'the gateway ends' gateway_stop
done_testing
