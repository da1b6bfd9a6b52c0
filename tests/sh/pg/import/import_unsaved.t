#!/bin/bash
# tier: full
# An import succeeds only if its server and its private mount have saved everything.
. "$(dirname "$0")/../../lib.sh"
need_postgres
unset PAGEFS_VOLUME PGHOST PGUSER PGDATABASE
cd "$T" || exit

# begin_import VOLUME: it waits in the middle of its dump until the file VOLUME.go exists. Sets
# $import, and the $mount and the $server that it has started.
begin_import() {
    cat >"$1.sql" <<END
create unlogged table t as select 1;
copy (select where false) to program
    'echo \$PPID >$PGLOGS/$1; until test -e $T/$1.go; do sleep 0.1; done';
END
    spawn pagefs import "$1.sql" "$T/$1"
    import=$!
    wait_for 120 test -s "$PGLOGS/$1" || bail "no import: $(<"$T/spawn.$import.log")"
    mount=$(daemon_pid "$1") server=$(($(ps -o ppid= "$(<"$PGLOGS/$1")")))
    adopt "$mount" "$server"
}
import_result() {
    wait "$import"
    local status=$?
    cat "$T/spawn.$import.log" >&2
    return "$status"
}

# ---- the server ----------------------------------------------------------------------------------

begin_import crashed
checkpointer=$(pgrep -fP "$server" checkpointer)
adopt "$checkpointer" && kill -STOP "$checkpointer" && touch crashed.go
wait_for 120 grep -q stopping "/proc/$server/cwd/postmaster.pid"
kill -KILL "$checkpointer"
fails 1 "didn't shut down cleanly" 'a crash in the last checkpoint fails the import' import_result

# ---- the mount -----------------------------------------------------------------------------------

# This mount.pagefs does the real one's work. Then it stays until the test gives it an exit code.
mkdir bin && cp "$PAGEFS_BIN/pagefs" bin && mkfifo code
cat >bin/mount.pagefs <<END
#!/bin/bash
"$PAGEFS_BIN/mount.pagefs" "\$@" &
trap 'kill \$!' TERM
wait
trap '' TERM
wait
echo \$\$ >"$T/saving"
echo 'the store is away' >&2
exit "\$(<"$T/code")"
END
chmod +x bin/mount.pagefs
pg_init "$T/original" -N || bail 'no cluster'
import_until_saving() {
    rm -f saving
    spawn bin/pagefs import original "$T/$1"
    import=$!
    wait_for 120 test -s saving || bail "no import: $(<"$T/spawn.$import.log")"
    mount=$(<saving)
    adopt "$mount"
}

import_until_saving failed
echo 2 >code
fails 1 'not all .* is saved.*the store is away' "so does a mount that can't save" import_result

import_until_saving killed
kill -KILL "$mount"
fails 1 'not all .* is saved.*Killed' '... or is killed' import_result

import_until_saving interrupted
kill "$import"
fails 1 'is still saving' 'an interrupt ends the wait' import_result
ok '... but not the mount' alive "$mount"
echo 0 >code
[[ $(<"$T/spawn.$import.log") =~ (/tmp/pagefs-......)/mount.log ]] && rm -r "${BASH_REMATCH[1]}"

import_until_saving slow
test -z "${SOAK-}" || not_ok 'a mount may take over a minute' succeeds_within 65 ended "$import"
echo 0 >code
ok 'the import succeeds when its mount does' import_result
done_testing
