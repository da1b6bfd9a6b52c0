#!/bin/bash
# tier: full
# Production's en_US.UTF-8 sorts by bytes, as on Alpine, and this machine's doesn't.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
need localedef

install -d "$T/theirs" "$T/ours"
cp -r /usr/lib/locale/C.utf8 "$T/theirs/en_US.UTF-8" && cp -r /usr/lib/locale/C.utf8 "$T/ours" &&
    localedef -i en_US -f UTF-8 "$T/ours/en_US.UTF-8" && mount --bind "$T/ours" /usr/lib/locale ||
    bail 'no locales'
production 'wal_keep_size = 64MB' 'wal_level = logical'
sql "$port" "create database shop template template0 encoding 'UTF8' locale 'en_US.UTF-8'"
url=postgresql://app:$secret@127.0.0.1:$port/shop
unlike "$(follow "$url" 2>&1)" 'sorts' 'the same order gives no warning'
adopt "$(agent)"
catches_up && before=$(now) && quietly sql "$port" 'create table later ()' && catches_up

pg_stop "$prod" && LOCPATH=$T/theirs:/usr/lib/locale pg_start "$prod" "$port"
differs='sorts text in the collation en_US.UTF-8 differently'
has_gap() { pagefs status | grep "may differ indexes on text.*$differs"; }
ok 'the agent notices another order' wait_for 120 has_gap
fails 125 "$differs" '... and a copy is refused' at main 'select'
ok '... but not that of a time before the change' at "main@$before" 'select'
fails 1 "$differs.*--logical.*--ignore collations" 'follow refuses' follow "$url"
ok '... unless that is accepted' follow --ignore collations
ok '... which is remembered' follow "$url"
fails 0 "$differs" '... and a copy then only warns' at main 'select'
fails 1 "$differs" 'pg promote refuses' pagefs pg promote main
mount --bind "$T/theirs/en_US.UTF-8" /usr/lib/locale/en_US.UTF-8
fails 125 "$differs" "a past state is refused if this machine's order has changed since" \
    at "main@$before" 'select'
umount /usr/lib/locale/en_US.UTF-8
quietly pagefs unfollow "$m" && quietly pagefs umount "$m"

use second
fails 1 "$differs.*--logical" 'a new follower is refused' follow "$url"
ok '... before anything is stored' test ! -e "$m.pagefs" -a ! -e "$m.follow"
fails 0 "$differs" 'a logical one builds its own indexes' follow --logical --unbounded-slot "$url"
fails 1 "obstacle .collations.: .*$differs" '... but a cut-over would change results' \
    pagefs cutover --dry-run "$m"
quietly pagefs unfollow "$m" && quietly pagefs umount "$m"

mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main
import() { timeout 200 pagefs import --pg-bindir "$PGBIN" "$@" "$url" "$m"; }
fails 1 "$differs" 'a switch-over is refused' import --switch-over
fails 1 "$differs.*--logical" '... and so is a plain import' import
fails 0 "ignored .collations.: .*$differs" '... unless that is accepted' import --ignore collations
umount_vol "$m"
pg_stop "$prod"
done_testing
