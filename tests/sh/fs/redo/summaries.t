#!/bin/bash
# tier: full
# A start reads only the WAL that has no summary yet, and never takes that of other WAL.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq
has_lazy_redo || skip_all 'lazy redo is for Postgres 14 to 19'
m=$T/m port=$(free_port) data=$T/m/branches/main/data
export PAGEFS_VOLUME=$m
mkdir "$T/v" && mount -t tmpfs -o size=2G tmpfs "$T/v" || skip_all 'needs a tmpfs'
mkvol "$T/v" && mount_vol "$T/v" "$m" && pg_init "$data" -N --wal-segsize=1 || bail 'no cluster'
printf '%s\n' autovacuum=off max_wal_size=1GB checkpoint_timeout=1h fsync=off \
    >>"$data/postgresql.conf"
pg_start "$data" "$port" && sql "$port" "create table t (n int, filler char(400) default '')" &&
    pg_stop "$data" || bail 'no table'

quietly pagefs branch create one && pg_start "$m/branches/one/data" "$port" &&
    sql "$port" 'insert into t select (i = 8000)::int from generate_series(1, 16000) i' && # 7 MiB
    pg_stop "$m/branches/one/data" immediate || bail 'no WAL'

sum() { pagefs psql --set pagefs.lazy_redo=require "$1" -XAtc 'select sum(n), count(*) from t'; }
read_mib() { pagefs status -j | jq '.redo.summarized_bytes / 1048576 | floor'; }
has_read() { test "$(read_mib)" -ge "$1"; }

# A file's last time is stored whenever the kernel forgets it, which outdates its summaries. An
# unmount does that now. Closing a segment then begins the work again.
umount_vol "$m" && mount_vol "$T/v" "$m" || bail 'no mount'
cat "$m"/branches/one/data/pg_wal/0* >/dev/null
ok 'finished segments are summarized in advance' wait_for 120 has_read 5
outputs 'a copy uses them' '1|16000' sum one
outputs '... and so does the next' '1|16000' sum one
ok '... which has taken one pass through the WAL' test "$(read_mib)" -le 9

quietly pagefs branch create cut --from one
wal=$m/branches/cut/data/pg_wal
flip "$(find "$wal" -maxdepth 1 -type f -newer "$data/global/pg_control" | sort | sed -n 4p)" 500000
outputs 'WAL that has changed since is read again' '|0' sum cut

cache_is() { pagefs status -j | jq -e ".redo.cache_bytes $1" >/dev/null; }
ok 'summaries take disk space' cache_is '> 0'
# The volume frees other space, too, so the disk has to keep shrinking to stay nearly full.
is_given_back() {
    mount -o "remount,size=$(($(df -k --output=used "$T/v" | tail -n1) + 256))k" "$T/v" &&
        cache_is '== 0'
}
ok '... and give it back when the disk is nearly full' wait_for 120 is_given_back
mount -o remount,size=2G "$T/v"
outputs '... after which a copy makes them again' '1|16000' sum one
done_testing
