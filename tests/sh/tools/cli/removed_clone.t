#!/bin/bash
# tier: full
# sanitizers: address
# `pagefs clone` does nothing, and prints a command line that does what it used to do.
. "$(dirname "$0")/../../lib.sh"
need jq
cd "$T" || exit
v="$T/it's mine" store=file://$T/store
mkdir store second third sealed && mkvol "$v" || bail 'no volume'

# replacement ARGUMENT…: the commands that `pagefs clone` prints for these arguments, a line each.
replacement() {
    pagefs clone "$@" 2>"$T/advice"
    test $? = 2 && sed -n 's/^  //p' "$T/advice"
}
# instead ARGUMENT…: run the first of them. instead_last runs the last.
instead() { eval "$(replacement "$@" | sed -n 1p)"; }
instead_last() { eval "$(replacement "$@" | sed -n '$p')"; }
numbers() { pagefs backup list -j "$store" | jq -c '[.generations[].number]'; }
branches() { pagefs branch list -H -V "$1" | cut -f1 | sort | xargs; }

# ---- copies --------------------------------------------------------------------------------------

fails 2 'was removed, so nothing was done' 'the command fails' pagefs clone "$v" "$store"
outputs '... and does nothing' '' ls -A store
says 'Backed up .* as generation 1' 'a backup' instead "$v" "$store"
for name in a b c; do
    quietly pagefs branch create $name -V "$v" && instead -q "$v" "$store" || bail 'no backup'
done
outputs '... with options' \
    "pagefs backup create --json --quiet --keep 30d --ignore gone --force v $store" \
    replacement -jq v --keep=30d "$store" --ignore gone --force
ok 'a restore' instead "$store" newest
outputs '... has the last state' 'a b c main' branches newest
ok '... of a generation' instead --generation 2 -- "$store" -earlier
outputs '... has that one' 'a main' branches "$T/-earlier"

fails 2 'To back up.*backup create.*to restore.*backup restore' 'two stores may mean either' \
    pagefs clone "$store" "file://$T/second"
says '^Backed up' '... a backup' instead "$store" "file://$T/second"
says '^Restored' '... or a restore' instead_last "$store" "file://$T/third"
outputs '... but a generation is always restored' \
    "pagefs backup restore --generation 1 $store s3://b/p" \
    replacement --generation 1 "$store" s3://b/p

(umask 077 && echo secret >'pass phrase')
key="passphrase_file=$T/pass phrase"
quietly pagefs objstore key create "file://$T/sealed" -o "$key" || bail 'no key'
ok "a store's options" instead -o "$key" "$v" "file://$T/sealed"
rm -r second && mkdir second
ok "... and the first store's" instead -f "$key" "file://$T/sealed" "file://$T/second"
outputs '... without their secrets' \
    "pagefs backup create --options 'secret_access_key=***,region=x,account_key=***' v s3://b/p" \
    replacement -o secret_access_key=HUSH,region=x,account_key=HUSH v s3://b/p

outputs 'a move' 'pagefs move --quiet --from-options region=a --options region=b s3://a s3://b' \
    replacement --move -q -f region=a -o region=b s3://a s3://b
mkdir moved && mkvol "$T/moving" || bail 'no volume'
ok '... which works' instead --move "$T/moving" "file://$T/moved"

# ---- the other modes -----------------------------------------------------------------------------

says "$store" '--list' instead --list "$v"
PAGEFS_VOLUME=$v says "$store" '... of the default volume' instead -l
fails 2 'backup list -V other' '... or of the one before the command' pagefs -V other clone -l
json '.generations | length' 4 '--generations' instead --generations -j "$store"
says '0 missing, 0 damaged' '--verify' instead --verify -q --generation 2 "$store"
says 'generation 2 is removed' '--remove-generation' instead --remove-generation 2 --keep 0 "$store"
says 'generation 3 would be removed' '--expire --dry-run' instead --expire -n --keep 0 "$store"
ok '--expire, which ignored --generation' instead --expire --generation 1 "$store"
outputs '... so only one generation is gone' '[1,3,4]' numbers
ok '--expire --keep' instead --expire --keep 0 "$store"
outputs '... removes the others' '[4]' numbers

# ---- command lines that name no job --------------------------------------------------------------

for line in clone 'clone --help' 'help clone' 'clone main test' 'clone --verify' 'clone --what' \
    'clone --dry-run v s3://b/p' "clone$(printf ' -q%.0s' {1..40}) v s3://b/p"; do
    read -ra words <<<"$line"
    fails 2 'backup create.*backup expire.*pagefs move.*ZFS.*branch create' \
        "${line:0:30} lists the replacements" pagefs "${words[@]}"
done
run pagefs help --all
unlike "$out" ' clone ' 'help does not list it'
done_testing
