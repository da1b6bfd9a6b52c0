#!/bin/bash
# tier: full
# A cluster of a version that pagefs doesn't know is stored and branched, but its transactions
# aren't read, and the commands say so beforehand.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need python3

export PAGEFS_VOLUME=$T/v
m=$T/m port=$(free_port) data=$T/m/branches/main/data
unknown="doesn't know the formats of Postgres"
status_warns() { [[ $(pagefs status) =~ LIMITED.*$unknown\ $1.*undo ]]; }

# set_layout DATA NUMBER, with a new checksum.
set_layout() {
    python3 - "$1/global/pg_control" "$2" <<'END'
import struct, sys
def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (crc & 1) * 0x82F63B78
    return struct.pack("I", crc ^ 0xFFFFFFFF)
with open(sys.argv[1], "r+b") as f:
    old = f.read()
    end = next(at for at in range(256, 512, 4) if old[at:at + 4] == crc32c(old[:at]))
    new = old[:8] + struct.pack("I", int(sys.argv[2])) + old[12:end]
    f.seek(0)
    f.write(new + crc32c(new))
END
}

mkvol "$T/v" && mount_vol "$T/v" "$m" && pg_init "$data" -N --wal-segsize=1 &&
    pg_start "$data" "$port" || bail 'no server'
xid=$(sql "$port" 'create table t as select 1; select txid_current()')
pg_stop "$data"
says "xid:$xid" 'a known version has its transactions listed' pagefs pg log
unlike "$(pagefs status)" LIMITED '... and no warning'
cp -a "$data" "$T/beta"

echo 99 >"$data/PG_VERSION"
ok 'status warns of a later version with the same control file' wait_for 60 status_warns 99
fails 1 "$unknown 99" '... pg log refuses it' pagefs pg log
fails 1 "$unknown 99" '... and so does undo' pagefs undo "$xid"
fails 1 "$unknown 99" '... and a point at a transaction' \
    pagefs branch create exact --from "main@xid:$xid"
ok '... but it can be branched' pagefs branch create dev
ok '... with all its files' diff -r "$data" "$m/branches/dev/data"

set_layout "$T/beta" 1999
export PAGEFS_VOLUME=$T/second
tells 0 "warning: .*$unknown.*1999.*replicas" 'import warns of another control file' \
    pagefs import "$T/beta" "$T/second"
fails 1 "$unknown.*1999" '... and pg log refuses that' pagefs pg log
done_testing
