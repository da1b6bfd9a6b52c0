#!/bin/bash
# tier: full
# A standby replaces a segment that it has streamed in part by the archive's copy. Postgres removes
# one before it renames the other, so a follower's restore command does it in a single step instead.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'autovacuum = off'
fetch="cp $T/archive/%f %p"
source=postgresql://app:$secret@127.0.0.1:$port/postgres
set_price() { sql "$port" "update item set price = $1"; }
price='select max(price) from item'
price_at() { at "main@$1" "$price"; }
is_replayed() { test "$(at main "$price" 2>/dev/null)" = "$1"; }

# sell_offline: commits that reach the standby only through the archive.
sell_offline() {
    streamed=$(now)
    set_price 200
    archived=$(now)
    set_price 300
    archive_all
}
times_are_exact() {
    outputs "$1: the last streamed commit" 100 price_at "$streamed"
    outputs '... and the first from the archive' 200 price_at "$archived"
}

# States of the branch are numbers here.
head_state() {
    local lsn
    lsn=$(pagefs branch list --json | jq -r '.branches[] | select(.name == "main").head')
    echo $((0x${lsn%/*} << 32 | 0x${lsn#*/}))
}
point() { printf 'main@%X-%X' $(($1 >> 32)) $(($1 & 0xffffffff)); }
file_in() { pagefs cat "$(point "$1"):$2" 2>/dev/null | md5sum; }
# first_change FILE STATE: the first later state in which the file is different, or gone.
first_change() {
    local low=$2 high middle was
    high=$(head_state)
    was=$(file_in "$low" "$1")
    while ((high - low > 1)); do
        middle=$(((low + high) / 2))
        if test "$(file_in "$middle" "$1")" = "$was"; then low=$middle; else high=$middle; fi
    done
    point "$high"
}

has_no_sender() { answers "$port" 'select count(*) from pg_stat_replication' 0; }
cut_stream() {
    sql "$port" 'alter role app nologin'
    quietly sql "$port" 'select pg_terminate_backend(pid) from pg_stat_replication'
    wait_for 60 has_no_sender
}

# ---- a follower ----------------------------------------------------------------------------------

quietly follow --restore-command "$fetch # a remark" "$source" || bail 'no follower'
archive_all && set_price 100 && catches_up && cut_stream || bail "the stream doesn't end"
segment=$(sql "$port" 'select pg_walfile_name(pg_current_wal_lsn())')
before=$(head_state)
sell_offline
ok 'a follower without a stream goes on from the archive' wait_for 60 is_replayed 300
quietly pagefs snapshot create replaced --of "$(first_change "data/pg_wal/$segment" "$before")"
outputs '... and a snapshot of that instant lacks no commit' 300 at replaced "$price"
ok "... and the segment isn't left to be archived again" \
    test -e "$m/data/pg_wal/archive_status/$segment.done"
sql "$port" 'alter role app login'
catches_up || bail "it doesn't stream again"
times_are_exact 'times around it'

archive_all && set_price 100 && catches_up && cut_stream || bail "the stream doesn't end"
segment=$(sql "$port" 'select pg_walfile_name(pg_current_wal_lsn())')
quietly pagefs follow --pause "$m"
sell_offline
mv "$T/archive/$segment" "$T/whole"
install -o postgres <(head -c 4096 "$T/whole") "$T/archive/$segment"
sql "$port" 'alter role app login'
ok "half a segment in the archive doesn't stop it" quietly follow
ok '... and it streams the rest' catches_up
mv "$T/whole" "$T/archive/$segment"
times_are_exact 'times after a pause'
quietly pagefs follow --pause "$m"
fails 1 'follows another server' "a paused follower isn't started as the original" \
    pagefs pg start main --original
says 'main/data is a copy' '... and stays a copy' pagefs status

# ---- a standby that was set up by hand has such states -------------------------------------------

m=$T/manual standby=$(free_port)
export PAGEFS_VOLUME=$m
mkvol "$m.v" && mount_vol "$m.v" "$m" -o branch=main && quietly pagefs import "$prod" "$m" &&
    as_postgres touch "$m/data/standby.signal" || bail 'no import'
# While $T/hold/on exists, this does the removal for Postgres, and makes the instant last.
install -d -o postgres "$T/hold"
install -m 755 /dev/stdin "$T/fetch" <<EOF
#!/bin/sh
cp "$T/archive/\$1" "\$2" || exit
test -e "$T/hold/on" && rm "pg_wal/\$1" && touch "$T/hold/reached"
while test -e "$T/hold/on"; do sleep 0.1; done
EOF
start_standby() {
    quietly pagefs pg start main -p "$standby" --set "restore_command=$T/fetch %f %p" \
        --set "primary_conninfo=$source" --set wal_retrieve_retry_interval=200ms
    adopt "$(head -n1 "$m/data/postmaster.pid")"
}
start_standby

for statement in 'select' 'checkpoint'; do
    archive_all && quietly sql "$port" "$statement" && set_price 100 &&
        wait_for 60 answers "$standby" "$price" 100 && cut_stream || bail "it doesn't stream"
    sell_offline
    wait_for 60 answers "$standby" "$price" 300 || bail "it doesn't catch up"
    times_are_exact "another standby's segment with a $statement"
    quietly pagefs snapshot create "after-$statement" --of "main@$(now)"
    outputs '... and a snapshot of a later time' 300 at "after-$statement" "$price"
    sql "$port" 'alter role app login'
done

# ---- points while a segment is missing -----------------------------------------------------------

streams() { answers "$standby" 'select status from pg_stat_wal_receiver' streaming; }
write_note() { echo "$1" >"$m/note" && sync "$m/note"; }
note_of_now() { pagefs cat "main@$(sleep 0.1 && now):note"; } # `now` rounds down to milliseconds

# stream_price PRICE STATEMENT: begin a segment with the statement, and end the stream within it.
stream_price() {
    wait_for 60 streams && archive_all && quietly sql "$port" "$2" || return
    xid=$(sql "$port" "update item set price = $1; select txid_current()" | tail -n1)
    wait_for 60 answers "$standby" "$price" "$1" && quietly sql "$standby" "$2" && cut_stream
}

expected=400
for statement in 'select' 'checkpoint'; do
    expected=$((expected + 1))
    stream_price "$expected" "$statement" || bail "it doesn't stream"
    touch "$T/hold/on"
    segment=$(sql "$port" 'select pg_walfile_name(pg_switch_wal())') # without another commit
    wait_for 60 test -e "$T/hold/reached" || bail "it doesn't fetch the segment"
    held=$(now)
    outputs "a time at which a segment with a $statement is missing" "$expected" price_at "$held"
    outputs '... and a transaction in that segment' "$expected" price_at "xid:$xid"
    quietly pagefs snapshot create "held-$statement" --of main@-0s
    outputs '... and a snapshot of the present' "$expected" at "held-$statement" "$price"

    sleep 2 && write_note later # so that the time marks place $held before the segment's return
    rm "$T/hold/on" "$T/hold/reached"
    wait_for 60 test -e "$m/data/pg_wal/$segment" || bail "the segment doesn't return"
    outputs '... and that time, asked for later' "$expected" price_at "$held"
    sql "$port" 'alter role app login'
done

# The instant lasts while a standby that has crashed in it stays down.
write_note 'before the crash'
stream_price 500 select && touch "$T/hold/on" || bail "it doesn't stream"
segment=$(sql "$port" 'select pg_walfile_name(pg_switch_wal())')
wait_for 60 test -e "$T/hold/reached" || bail "it doesn't fetch the segment"
quietly pagefs pg stop main --mode immediate
rm "$T/hold/on" "$T/hold/reached"
write_note 'after the crash'
outputs 'a time after a crash in that instant lacks no commit' 500 price_at "$(now)"
outputs '... and has the other files from before it' 'before the crash' note_of_now
start_standby
wait_for 60 test -e "$m/data/pg_wal/$segment" || bail "the segment doesn't return"
outputs '... until the standby runs again' 'after the crash' note_of_now
sql "$port" 'alter role app login'

# A segment that the standby never had isn't missing, however long it takes to arrive.
install -m 755 /dev/stdin "$T/fetch" <<EOF
#!/bin/sh
cp "$T/archive/\$1" "\$2" || exit
cmp -s -n 32 "\$2" "pg_wal/\$1" && exit
touch "$T/hold/reached"
while test -e "$T/hold/on"; do sleep 0.1; done
EOF
wait_for 60 streams && cut_stream && touch "$T/hold/on" && archive_all && archive_all &&
    wait_for 60 test -e "$T/hold/reached" || bail "it doesn't fetch a new segment"
write_note 'during a restore'
outputs 'a time during the restore of a new segment has the other files of that time' \
    'during a restore' note_of_now
rm "$T/hold/on"
quietly pagefs pg stop main
done_testing
