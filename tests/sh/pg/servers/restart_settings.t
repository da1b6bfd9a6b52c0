#!/bin/bash
# tier: full
# What a server keeps through a restore or a restart: keep-warm, its systemd unit, and the limits
# that its primary demands.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need_namespace
need jq

M=$T/m data=$T/m/branches/main/pg port=$(free_port)
export PAGEFS_VOLUME=$M
server() { head -n1 "$data/postmaster.pid"; }
start() { quietly pagefs pg start main -p "$port" "$@" && adopt "$(server)"; }
restore() { pagefs branch restore main --to "$1" --restart && adopt "$(server)"; }
warmth() { json_of '[.. | .warm? | booleans]' pagefs pg list; }
mkvol "$T/v" && mount_vol "$T/v" "$M" && pg_init "$data" -N --wal-segsize=1 && start ||
    bail 'no server'

quietly pagefs snapshot create cold && quietly pagefs pg keep-warm main &&
    quietly pagefs snapshot create warm && quietly pagefs pg keep-warm main --off
quietly restore warm
outputs "a restore doesn't turn keep-warm on" '[false]' warmth
quietly pagefs pg keep-warm main && quietly restore cold
outputs '... or off' '[true]' warmth
quietly pagefs pg keep-warm main --off

# A stand-in for systemd; guides.t has the real one.
hide /run/systemd 755 && mkdir /run/systemd/system "$T/mock" || bail 'no /run/systemd'
install /dev/stdin "$T/mock/systemctl" <<END
#!/bin/sh
test "\$1" = show || echo "\$1 \$3" >>$T/calls
case \$1,\$4,\$6 in
stop,*) pagefs pg stop main ;;
restart,*) test ! -e $T/broken && pagefs pg start main -p $port ;;
show,MainPID,own.service) head -n1 $data/postmaster.pid ;;
show,MainPID,*) echo 1 ;;
show,Transient,*) echo no ;;
esac
END
# restore_in UNIT: prints what systemd was asked to do.
restore_in() {
    : >"$T/calls"
    echo "0::/system.slice/$1.service" >"$T/cgroup"
    mount --bind "$T/cgroup" "/proc/$(server)/cgroup" && PATH=$T/mock:$PATH restore cold >&2 &&
        sql "$port" 'create table t ()' && xargs <"$T/calls"
}
for unit in pagefs-postgres@m own; do
    outputs "systemd restarts $unit" "stop $unit.service restart $unit.service" restore_in $unit
done
outputs '... but not a service that has merely started the server' '' restore_in cron
touch "$T/broken"
fails 1 'journalctl -u .own.service' '... and its failure is reported' restore_in own

unit=$top/packaging/pagefs-postgres@.service
ok 'the unit reads the pid file that it asks for' \
    grep -qxF "PIDFile=$(sed -n s/^Environment=PAGEFS_PID_FILE=//p "$unit")" "$unit"
PAGEFS_PID_FILE=$T/missing/pid fails 1 'stopped again.*PAGEFS_PID_FILE' \
    "... a start that can't write it fails" pagefs pg start main -p "$port"
ok '... and leaves no server' test ! -e "$data/postmaster.pid"
PAGEFS_PID_FILE=$T/pid start
PAGEFS_PID_FILE=$T/pid fails 1 'runs there already' '... so does a second start' \
    pagefs pg start main -p "$port"
is "$(<"$T/pid")" "$(server)" '... and the file names the first server'
quietly pagefs pg stop main

start --set max_connections=150 && quietly pagefs pg stop main
as_postgres touch "$data/standby.signal"
start
outputs "a standby on main gets its primary's limits" '150|t' \
    sql "$port" "select current_setting('max_connections'), pg_is_in_recovery()"
quietly pagefs pg stop main
umount_vol "$M"
done_testing
