#!/bin/bash
# tier: full
# postgres: each version
# Users who aren't root work with branches as far as they were allowed to, and no further.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq setpriv

V=$T/volume M=$T/m
mkvol "$V" && mount_vol "$V" "$M" -o "branch=main,log=$V.log" || bail 'no mount'
port=$(free_port)
pg_init "$M" -N && pg_start "$M" "$port" || bail 'no server'
sql "$port" 'create table t as select 1 n'
install "$(command -v pagefs)" "$T/pagefs"
export PAGEFS_VOLUME=$M
ann() { setpriv --reuid nobody --regid nogroup --clear-groups "$T/pagefs" "$@"; }
bob() { setpriv --reuid daemon --regid daemon --groups staff "$T/pagefs" "$@"; }

fails 1 'pagefs allow nobody list' 'nothing is allowed at first' ann branch ls
mode=$(stat -c %a "$V")
chmod go+rX "$V" "$V/volume" "$V/lock" && chmod o+w "$V/control"
says 'served by' 'the status needs only access to the control socket' ann status
chmod o-w "$V/control" && chmod "$mode" "$V"
fails 2 'no user .staff.; a group is written @staff' 'no such user' pagefs allow staff
fails 2 "no right 'drop'" 'no such right' pagefs allow nobody list,drop
says 'nobody +list$' 'a grant' pagefs allow nobody list
KEEP_MOUNT=$M says main '... lets her list, without naming the volume' \
    without_mounts env -i -C / "$(command -v setpriv)" --reuid nobody "$T/pagefs" branch ls
fails 1 'allow nobody create' '... and no more' ann branch create dev

quietly pagefs allow nobody
ok 'she creates a branch' ann branch create dev
start() {
    says 'as a copy.*connect: psql' "$1" ann pg start dev
    dev=$(sed -n 4p "$M/.pagefs/branches/dev/postmaster.pid")
    adopt "$(head -n1 "$M/.pagefs/branches/dev/postmaster.pid")"
}
start '... starts a server on it'
ok '... uses it' as_nobody "$PGBIN/psql" -p "$dev" -Xc 'update t set n = 2'
json '.servers[] | select(.branch == "dev").port' "$dev" '... finds its port again' ann pg list -j
postmaster=${started[-1]}
kill -STOP "$postmaster"
spawn ann pg stop dev
stopper=$!
wait_for 60 grep -q 'user nobody: pg.stop dev' "$V.log"
ok '... a server that is slow to stop holds up no other branch' ann branch create other
ok '... while it is still being stopped' alive "$stopper"
kill -CONT "$postmaster"
ok '... stops it' wait "$stopper"
quietly ann branch rm other
fails 1 '^pagefs pg stop: no server runs on branch dev$' '... and learns what fails' \
    ann pg stop dev
ok '... resets it' ann branch reset dev --discard
start '... and has it again'
is "$(sql "$dev" 'table t')$(sql "$port" 'table t')" 11 '... as the original is'
quietly ann pg stop dev

ok 'a protected branch' pagefs branch create golden --protect
quietly pagefs allow nobody others
for command in 'branch rm' 'branch reset --to dev' 'branch set -e 1s' 'pg start' 'pg stop'; do
    read -ra words <<<"$command"
    fails 1 "'golden' is protected" "no $command there" ann "${words[@]}" golden
    fails 1 "'main' is the default" '... nor on the default one' ann "${words[@]}" main
done
while read -ra words; do
    fails 1 'only root and' "no ${words[*]}" ann "${words[@]}"
done <<'END'
branch unprotect golden
branch promote dev
branch rename golden x
branch create x --protect
branch set dev --quota 1T
allow daemon
settings keep_ns=1s
gc
diff main dev
pg start dev --set archive_command=id
END
fails 1 'no branch' 'a path is no branch' ann pg stop dev/../main
fails 1 'Permission denied' 'she reads no files' ann cat dev:PG_VERSION

quietly pagefs allow @staff
ok 'a member of a group' bob branch create his
fails 1 'belongs to nobody' "... can't delete what is hers" bob branch rm dev
ok '... but she has the right to delete his' ann branch rm his
quietly pagefs unallow @staff
fails 1 'Permission denied' 'a grant is taken back' bob branch ls
chgrp staff "$V"
fails 1 'Permission denied' "the volume's group has no rights" bob branch ls
chmod g+w "$V"
ok '... unless it may write' bob branch create his

pg_stop "$M" && crash_and_mount "$V" "$M" -o branch=main || bail 'no mount'
quietly pagefs settings user_branches=1
fails 1 'nobody may have 1 branches' 'grants and owners outlast a crash' ann branch create more
fails 1 'nobody may have 1 branches' 'what a reset keeps counts' ann branch reset dev
ok '... but not if root resets it' pagefs branch reset dev --keep-as kept
quietly pagefs branch rm kept
quietly pagefs branch create roots && quietly pagefs settings max_branches=1
fails 1 'volume may have 1 branches' "... and if she resets root's" ann branch reset roots
quietly pagefs settings max_branches=0
ok 'she deletes her branch' ann branch rm dev
ok '... and may have another' ann branch create more

quietly pagefs settings user_branches=2
quietly pagefs branch set more --quota 9G && quietly pagefs settings branch_quota_bytes=1G
quietly ann branch reset more --keep-as kept
json '[.branches[] | select(.owner == "nobody").quota_bytes > 0] | sort' '[false,true]' \
    'a reset does not double her quota' pagefs branch list --json
fails 1 'nobody may have 2 branches' "what she keeps of root's counts" ann branch reset roots
quietly ann branch rm kept && quietly pagefs settings user_branches=0

# ---- what the default branch needs ---------------------------------------------------------------

quietly pagefs settings max_branches=4
fails 1 'volume may have 4' 'users have taken all places' ann branch create fifth
ok '... but not those of the owner' pagefs branch create fifth
quietly pagefs settings max_branches=0

own=$(json_of '[.sizes[].unique_bytes] | add' pagefs tree)
quietly pagefs settings quota_bytes=$((own + (4 << 20)))
more=$M/.pagefs/branches/more
# Near its quota, the volume frees garbage and old history, so one write may not be enough.
is_over() {
    head -c 8M /dev/urandom >>"$more/data" 2>"$T/.err"
    pagefs branch list | grep 'more .*OVER QUOTA'
}
ok "she uses up the volume's quota" wait_for 60 is_over
ok '... and the default branch is still written' cp "$M/PG_VERSION" "$M/file"
rm "$more/recovery.signal" && quietly ann branch restore more --to more --discard
ok '... and hers gets its new timeline' test -e "$more/recovery.signal"
quietly pagefs settings quota_bytes=0

# Both, in case the week ends meanwhile.
for when in now '+1 week'; do quietly ann branch create "weekly-$(date -ud "$when" +%G-W%V)"; done
quietly pagefs settings weekly=1
has_weekly() { pagefs snapshot list | grep 'weekly-.*-2 '; }
ok 'a name of hers does not stop the schedule' wait_for 60 has_weekly
fails 1 'for scheduled snapshots' '... whose names she gets no more' \
    ann branch create weekly-2999-W01
fails 1 "for standbys of 'main'" '... nor those of standbys' \
    ann branch reset more --keep-as main-standby-db2

quietly pagefs branch restore main --to main --keep-as before
fails 1 "holds the past of 'main'" 'what a restore of it keeps is not hers' \
    ann branch set before --expires 1s

done_testing
