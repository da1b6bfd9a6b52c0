#!/bin/bash
# tier: integration
# long: yes
# pg upgrade fails, is interrupted or is overtaken during its outage, and loses no commit. The data
# directory is the branch's root.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
need_two_postgres 15 17
data=$T/m port=$(free_port)
export PAGEFS_VOLUME=$T/v
mkvol "$T/v" && mount_vol "$T/v" "$data" -o branch=main && pg_init "$data" -N --wal-segsize=1 &&
    quietly pagefs pg start main -p "$port" || bail 'no server'
sql "$port" 'create table acked (n int primary key)'
writer_start "$port"
is_as_before() {
    writer_goes_on
    is "$(major "$port") $(lost "$port")" '15 0' '... and the old version runs, with every commit'
}

# The second run of this pg_upgrade, which is the real one, waits until $gate is removed.
gate=$PGLOGS/gate new=/usr/lib/postgresql/17/bin
mkdir "$T/bin" && cp -s "$new"/* "$T/bin" && rm "$T/bin/pg_upgrade" "$T/bin/postgres"
cat >"$T/bin/pg_upgrade" <<SH
#!/bin/sh
test -e $data/postmaster.pid || test ! -e $PGLOGS/rehearsed || touch $gate
touch $PGLOGS/rehearsed
while test -e $gate; do sleep 0.1; done
exec $new/pg_upgrade "\$@"
SH
# This postgres fails only as production's.
cat >"$T/bin/postgres" <<SH
#!/bin/sh
case "\$*" in *instance=original*) echo 'FATAL: out of huge pages' >&2 && exit 1 ;; esac
exec $new/postgres "\$@"
SH
chmod +x "$T/bin/pg_upgrade" "$T/bin/postgres"
stall() {
    rm -f "$PGLOGS/rehearsed"
    pagefs pg upgrade main -B "$T/bin" >"$T/said" 2>&1 &
    command=$!
    adopt "$command"
    wait_for 240 test -e "$gate"
}
go_on() {
    rm "$gate"
    wait "$command"
    code=$? out=$(<"$T/said")
}

stall
fails 1 'another .pagefs pg upgrade.' 'a second upgrade at once' pagefs pg upgrade main
kill -TERM "$command"
go_on
ended_with 1 'as before.*interrupted' "$out" 'an interrupt'
is_as_before

stall
quietly pagefs pg start main -p "$port" && writer_goes_on && quietly pagefs pg stop main
go_on
ended_with 1 'changed in the meantime' "$out" 'somebody commits during the upgrade'
is_as_before
is "$(branches)" main '... and no branch is left'

stall
echo '# edited' >>"$data/pg_hba.conf"
go_on
ended_with 1 'pg_hba.conf was changed' "$out" 'somebody edits a file'

stall
echo alice >"$data/app.logins"
go_on
ended_with 1 'app.logins was changed' "$out" '... or adds one whose name only looks like a log'

install -d -o postgres "$data/log"
stall
echo 'a late line is no obstacle' >"$data/log/postgresql.csv"
go_on
ended_with 1 "as before.*doesn't start.*huge pages" "$out" "the new server doesn't start"
is_as_before

PAGEFS_FAILPOINT=ha-sealed run pagefs pg upgrade main
is "$code" 137 'it is killed after its decision'
ok '... and a start completes it' pagefs pg start main -p "$port"
writer_goes_on
is "$(major "$port") $(lost "$port")" '17 0' '... with every commit'

json .lost_uncounted false 'going back would count all losses' pagefs pg upgrade main --rollback -nj
sql "$port" checkpoint
quietly pagefs retention -t 0 && quietly pagefs gc --now
says "can't be counted" '... until history expires' pagefs pg upgrade main --rollback -n
quietly pagefs pg stop main
done_testing
