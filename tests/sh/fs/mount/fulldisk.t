#!/bin/bash
# tier: full
# A full disk: whoever writes gets ENOSPC, what was acknowledged is there, and it goes on when there
# is space again, in a mount that runs on, after kill -9, and under Postgres.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need mkfs.ext4 losetup setpriv
ackcheck=${PAGEFS_TEST_TOOLS:?is set by the Makefile}/ackcheck

# ---- a small disk --------------------------------------------------------------------------------

disk=$T/disk v=$T/disk/v m=$T/m
truncate -s 500M "$T/image"
mkfs.ext4 -q -F -m 0 "$T/image" >"$T/mkfs.ext4.log" 2>&1 || bail "$(<"$T/mkfs.ext4.log")"
mkdir "$disk"
mount -o loop "$T/image" "$disk" 2>"$T/mount.log" ||
    skip_all "needs a loop device: $(<"$T/mount.log")"

# All that is left, down to the last block. From the top again as long as there was any: a merge
# that finds no space gives back what it took, and that is too much for small files.
fill_disk() {
    local size n found=yes
    while test -n "$found"; do
        found=
        for size in 64M 16M 4M 1M 256K 64K 4K; do
            for n in {1..16}; do
                fallocate -l $size "$disk/filler.$n.$RANDOM$RANDOM" 2>/dev/null || break
                found=yes
            done
        done
    done
    find "$disk" -maxdepth 1 -name 'filler.*' -size 0 -delete
}

free_disk() { rm -f "$disk"/filler.*; }

options=branch=main,flush_journal=8,memtable=2
mkvol "$v" || bail 'no volume'
mount_small() { mount_vol "$v" "$m" -o "$options,log=$T/daemon.log"; }

# ---- operations of all kinds ---------------------------------------------------------------------

refuses() {
    run dd if=/dev/urandom of="$m/probe.$RANDOM" bs=1M count=40 conv=fsync
    [[ $err == *'No space left on device'* ]]
}

accepts() {
    dd if=/dev/urandom of="$m/probe" bs=1M count=20 conv=fsync
}

writer=
start_writing() {
    "$ackcheck" write "$m" "$T/acks" "${SEED:-1}" 300 >"$T/writer.log" 2>&1 &
    writer=$!
    adopt "$writer"
}

mount_small || bail 'no mount'
id=$(daemon_pid "$v")
seq 1 300000 >"$m/numbers"
start_writing
ok 'it is written' wait_for 30 test -e "$m/t5/b"
fill_disk
ok 'a full disk: ENOSPC' wait_for 120 refuses
is "$(daemon_pid "$v")" "$id" '... and the daemon lives'
ok '... and answers' alive "$id"
is "$(sha256sum <"$m/numbers")" "$(seq 1 300000 | sha256sum)" '... and can be read'
ok '... and asked' pagefs status "$v"
# The writer waits while space is freed, and its small writes may fit where the probe doesn't.
writer_is_refused() { refuses && grep -q 'has met a full disk' "$T/writer.log"; }
ok '... and refuses the other writer, too' wait_for 120 writer_is_refused
free_disk
ok 'space is back: it goes on' wait_for 30 accepts
rm -f "$m"/probe* "$m/numbers"
kill -TERM "$writer"
wait "$writer"
is $? 0 'nothing but ENOSPC was seen'
like "$(<"$T/writer.log")" 'acknowledged=[1-9][0-9]* refused=[1-9]' '... and that was'
diag "$(<"$T/writer.log")"
ok 'all that was acknowledged is there' "$ackcheck" verify "$m" "$T/acks"
crash_and_mount "$v" "$m" -o "$options,log=$T/daemon.log" || bail 'mounts again'
ok '... after kill -9, too' "$ackcheck" verify "$m" "$T/acks"

# ---- killed while the disk is full ---------------------------------------------------------------

start_writing
fill_disk
ok 'full again' wait_for 120 refuses
kill9_daemon "$v"
wait "$writer"
is $? 0 'killed then: nothing but ENOSPC was seen'
umount_vol "$m"
ok 'it mounts on the full disk' mount_small
ok '... and all that was acknowledged is there' "$ackcheck" verify "$m" "$T/acks"
umount_vol "$m"
ok 'it mounts read-only on the full disk' mount_vol "$v" "$m" -o ro,branch=main
umount_vol "$m"
ok 'the volume is clean' pagefs check "$v"
free_disk
mount_small || bail 'mounts again'
ok 'space is back' wait_for 30 accepts
ok '... and all is there' "$ackcheck" verify "$m" "$T/acks"
umount_vol "$m"
rm -rf "$v"

# ---- filled by the volume itself -----------------------------------------------------------------

# Files of 60 MB until there is no space; most of it stays.
fill_volume() {
    local n
    for n in {1..9}; do
        dd if=/dev/urandom of="$m/f$n" bs=1M count=60 conv=fsync status=none 2>/dev/null || return 0
    done
    return 1
}
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o "branch=main,log=$T/daemon.log" || bail 'no mount'
ok 'files fill the disk' fill_volume
like "$(pagefs status "$v")" 'FULL.*pagefs tree' '... which the status says, and what helps'
ok '... they can be cut and removed' bash -c "truncate -s 1M '$m/f3' && rm '$m/f1'"
ok '... history let go of' pagefs retention -t 0 -V "$v"
ok '... and collected, though there is no room for what stays' pagefs gc -V "$v"
ok '... and it is written again' dd if=/dev/urandom of="$m/f1" bs=1M count=60 conv=fsync
fill_volume >/dev/null
sum=$(sha256sum <"$m/f2")
ok 'full again: files are removed' rm "$m/f4" "$m/f5"
ok '... and space comes back by itself' wait_for 120 accepts
is "$(sha256sum <"$m/f2")" "$sum" '... and what stays is there'
umount_vol "$m"
ok '... the volume is clean' pagefs check "$v"
rm -rf "$v"

# ---- what gives space back -----------------------------------------------------------------------

used_kib() { du -sk "$v/branches" | cut -f1; }

# Half a disk of history that a rule lets go, then not a block left.
history_and_no_space() {
    mkvol "$v" || bail 'no volume'
    mount_small || bail 'no mount'
    ok 'space is set aside' wait_for 30 test -s "$v/reserve"
    for _ in 1 2 3 4 5 6; do
        dd if=/dev/urandom of="$m/file" bs=1M count=30 conv=fsync status=none
    done
    dd if=/dev/urandom of="$m/stays" bs=1M count=2 conv=fsync status=none
    rm "$m/file"
    sum=$(sha256sum <"$m/stays")
    ok 'a branch' pagefs branch create dev -V "$v"
    test "$1" = mounted || umount_vol "$m"
    fill_disk
    used=$(used_kib)
}

for way in alone mounted; do
    history_and_no_space $way
    ok "$way, no space: a branch can be deleted" pagefs branch delete dev -V "$v"
    ok '... history let go of' pagefs retention -t 0 -V "$v"
    ok '... and collected' pagefs gc -V "$v"
    diag "$used KiB before, $(used_kib) after"
    ok '... which gives most of it back' test "$(used_kib)" -lt $((used / 2))
    test $way = mounted || mount_small || bail 'no mount'
    is "$(sha256sum <"$m/stays")" "$sum" '... and what stays is there'
    ok '... and it is written again' accepts
    umount_vol "$m"
    ok '... the volume is clean' pagefs check "$v"
    free_disk
    rm -rf "$v"
done

# ---- pgbench -------------------------------------------------------------------------------------

mkvol "$v" || bail 'no volume'
mount_small || bail 'no mount'
port=$(free_port)
pg_init "$m/pg" --data-checksums --wal-segsize=4 || bail 'no initdb'
settings=(shared_buffers=16MB max_wal_size=32MB min_wal_size=8MB checkpoint_timeout=30s)
pg_start "$m/pg" "$port" "${settings[@]}" || bail 'no server'
ok 'pgbench -i' as_postgres "$PGBIN/pgbench" -i -s 2 -q -p "$port" postgres
id=$(daemon_pid "$v")

# What pgbench notes of a transaction, it notes when it has been acknowledged.
acknowledged() { cat "$PGLOGS"/ack.* 2>/dev/null | wc -l; }
history() { sql "$port" 'select count(*) from pgbench_history'; }
told() {
    fill_disk # flushes and merges give some back
    grep -q 'No space left on device' "$PGLOGS/$port.log"
}
answers() { sql "$port" 'select 1'; }

setpriv --reuid=postgres --regid=postgres --clear-groups "$PGBIN/pgbench" -n -p "$port" -c 4 -j 2 \
    -T 300 -l --log-prefix="$PGLOGS/ack" postgres >"$T/pgbench.log" 2>&1 &
bench=$!
adopt "$bench"
ok 'pgbench runs' wait_for 120 test -s "$PGLOGS/ack.$bench"
ok 'Postgres is told of the full disk' wait_for 180 told
is "$(daemon_pid "$v")" "$id" '... and the daemon lives'
ok '... and can be asked' pagefs status "$v"
free_disk
ok 'space is back' wait_for 30 accepts
kill -ALRM "$bench" 2>/dev/null # as if its time were over; in the background it ignores SIGINT
wait "$bench"
if ! succeeds_within 10 answers; then # it ends if its recovery meets the full disk as well
    diag 'the server has ended and is started again'
    pg_stop "$m/pg" immediate >/dev/null
    ok 'Postgres starts' pg_start "$m/pg" "$port" "${settings[@]}"
fi
count=$(acknowledged)
diag "$count transactions acknowledged"
ok 'transactions were acknowledged' test "$count" -gt 100
ok '... and are there' test "$(history)" -ge "$count"
is "$(tpcb_adds_up "$port")" t '... and nothing in parts'
ok 'pgbench goes on' as_postgres "$PGBIN/pgbench" -n -p "$port" -c 4 -j 2 -t 100 postgres

# Postgres killed on a full disk, with the mount. Once that is full, it may fail to answer.
server=$(head -n1 "$m/pg/postmaster.pid")
count=$(history)
fill_disk
pg_kill9 "$server"
crash_and_mount "$v" "$m" -o "$options,log=$T/daemon.log" || bail 'mounts again'
free_disk
ok 'after kill -9 of both Postgres starts' pg_start "$m/pg" "$port" "${settings[@]}"
is "$(history)" "$count" '... and all is there'
is "$(tpcb_adds_up "$port")" t '... and nothing in parts'
ok 'Postgres stops' pg_stop "$m/pg"
ok 'its checksums are right' as_postgres "$PGBIN/pg_checksums" --check -D "$m/pg"
umount_vol "$m"
ok 'the volume is clean' pagefs check "$v"

done_testing
