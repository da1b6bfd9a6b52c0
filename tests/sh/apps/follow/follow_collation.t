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
production 'wal_keep_size = 64MB'
sql "$port" "create database shop template template0 encoding 'UTF8' locale 'en_US.UTF-8'"
url=postgresql://app:$secret@127.0.0.1:$port/shop
unlike "$(follow "$url" 2>&1)" 'sorts' 'the same order gives no warning'
adopt "$(agent)"

pg_stop "$prod" && LOCPATH=$T/theirs:/usr/lib/locale pg_start "$prod" "$port"
differs='sorts text in the collation en_US.UTF-8 differently'
has_gap() { pagefs status | grep "may differ indexes on text.*$differs"; }
ok 'the agent notices another order' wait_for 120 has_gap
fails 0 "$differs" '... and so does the user of a copy' at main 'select'
fails 0 "$differs" 'follow warns' follow "$url"
fails 1 "$differs" 'pg promote refuses' pagefs pg promote main
quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main
fails 1 "$differs" '... and so does a switch-over' \
    timeout 200 pagefs import --pg-bindir "$PGBIN" --switch-over "$url" "$m"
fails 0 "$differs" 'import warns' pagefs import --pg-bindir "$PGBIN" "$url" "$m"
umount_vol "$m"
pg_stop "$prod"
done_testing
