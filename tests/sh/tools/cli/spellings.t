#!/bin/bash
# tier: full
# sanitizers: address
# `pagefs backup`, and --from and --dry-run as they are accepted everywhere.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need_postgres
need jq
v=$T/v m=$T/m store=file://$T/store
export PAGEFS_VOLUME=$v
mkdir "$T/store" "$T/second"
mkvol "$v" && mount_vol "$v" "$m" || bail 'no mount'
note=$m/branches/main/note
restored() { quietly pagefs backup restore "${@:2}" "$T/$1" && pagefs cat -V "$T/$1" main:note; }

# ---- backup --------------------------------------------------------------------------------------

echo first >"$note"
ok 'a backup of the default volume' pagefs backup create "$store"
echo second >"$note"
ok '... and of a named one' env -u PAGEFS_VOLUME pagefs backup create "$v" "$store" --keep 30d
says "GENERATION.*$T/store" 'its place is listed' pagefs backup list
json '.generations | length' 2 'so are its generations' pagefs backup list "$store" --json
ok 'it is verified' pagefs backup verify "$store"
outputs 'a restore' second restored newest "$store"
outputs '... of an earlier generation' first restored earlier --from "$store" --generation 1
says '    /[^ ]*/mount.pagefs .* DIR.*pg start' '... says how to go on' \
    pagefs backup restore "$store" "$T/third"
ok 'a backup of a backup' pagefs backup create --from "$store" "file://$T/second"
outputs '... has the files' second restored copied "file://$T/second"

fails 2 "isn't a place for backups.*file://" 'swapped operands of create restore nothing' \
    pagefs backup create "$store" "$T/wrong"
fails 2 "isn't a place for backups" '... and those of restore back up nothing' \
    pagefs backup restore "$v" "$store"
ok '... so nothing was made' test ! -e "$T/wrong"
fails 2 'STORE is missing' '--from is never the destination' pagefs backup create --from "$store"
fails 2 'named twice' 'two sources' pagefs backup create -V "$v" "$v" "$store"
fails 1 'empty or new directory' 'a restore replaces no volume' \
    pagefs backup restore "$store" "$T/earlier"
outputs '... whose files stay' first pagefs cat -V "$T/earlier" main:note
largest=$(find "$T/store" -type f -printf '%s %p\n' | grep -v root | sort -n | tail -n1)
truncate -s 9 "${largest#* }"
prints 1 '1 damaged' 'a damaged backup fails its verification' pagefs backup verify "$store"

# ---- --from --------------------------------------------------------------------------------------

quietly pagefs branch create other && echo third >"$m/branches/other/note"
ok 'snapshot create' pagefs snapshot create s --from other
outputs '... is of that branch' third pagefs cat s:note
quietly pagefs branch create target
ok 'branch reset' pagefs branch reset target --from=s --discard
outputs '... goes to that point' third pagefs cat target:note
echo fourth >"$m/branches/other/note"
ok 'branch restore' pagefs branch restore other --from s
outputs '... too' third pagefs cat other:note

pg_init "$T/outside" -N || bail 'no cluster'
ok 'import' pagefs import "$v" --from "$T/outside"
ok 'export' pagefs export --from main "$T/exported"
ok '... has the cluster' test -e "$T/exported/data/PG_VERSION"
fails 2 'one operand too many' 'a source that is given twice' pagefs export --from main main "$T/x"
for command in 'db reset' 'dev init' 'pg recover' 'pg replica' follow; do
    # shellcheck disable=SC2086 # two words
    says '--from .*the same as' "$command accepts it" pagefs $command --help
done

# ---- --dry-run -----------------------------------------------------------------------------------

settings=$m/branches/main/data/postgresql.auto.conf
: >"$settings"
says full_page_writes 'pg tune shows its advice' pagefs pg tune --apply --dry-run
ok '... and changes nothing' test ! -s "$settings"
fails 2 'needs --dry-run' "cutover's messages name it" pagefs cutover "$m" --keep x
umount_vol "$m"
done_testing
