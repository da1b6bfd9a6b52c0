#!/bin/bash
# tier: full
# sanitizers: yes
# kill -9 at each step of a change of branches and snapshots, of the first open of a new branch, and
# of the removal of an old one: the volume is then as it was before or as it is after, whole, and
# can be gone on with.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq

v=$T/v m=$T/m
export PAGEFS_VOLUME=$v
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
head -c 300000 /dev/urandom >"$T/good"
cp "$T/good" "$m/file" && mkdir "$m/data" && echo 17 >"$m/data/PG_VERSION"
echo 4711 >"$m/data/postmaster.pid"
umount_vol "$m"
quietly pagefs branch create dev && quietly pagefs branch create leaf --from dev ||
    bail 'no branches'
mount_vol "$v" "$m" -o branch=leaf || bail 'no mount of a branch'
echo leaf >"$m/mine"
umount_vol "$m"
cp -a --sparse=always "$v" "$T/built"

# What there is, without times.
state() {
    pagefs branch list --json | jq -c '[.branches[] | [.id, .name, .parent]]' &&
        pagefs snapshot list --json | jq -c '[.snapshots[] | [.name, .branch]]'
}
again() {
    rm -rf "$v"
    cp -a --sparse=always "$T/built" "$v"
}

# killed NAME STEP[:N] before|after|either COMMAND…: the command is killed at the step.
killed() {
    local name="$1 at $2" step=$2 wanted=$3 before after found branch
    shift 3
    again
    before=$(state)
    quietly "$@"
    after=$(state)
    again
    run env "PAGEFS_FAILPOINT=$step" "$@"
    is "$code" 137 "$name: killed"
    found=$(state)
    case $wanted in
    before) is "$found" "$before" "$name: nothing has happened" ;;
    after) is "$found" "$after" "$name: it has happened" ;;
    esac
    ok "$name: the volume is whole" quietly pagefs check "$v"
    branch=$(pagefs branch list --json |
        jq -r '[.branches[].name | select(. and . != "main" and . != "dev")][0] // "dev"')
    mount_vol "$v" "$m" -o "branch=$branch" || bail "$name: no mount of $branch"
    ok "$name: $branch can be read" cmp "$T/good" "$m/file"
    ok "$name: $branch can be written" cp "$T/good" "$m/new"
    umount_vol "$m"
    outputs "$name: no directory is left of what is gone" '' comm -23 \
        <(cd "$v/branches" && printf '%s\n' * | sort || echo 'no directory') \
        <(pagefs branch list --json | jq .branches[].id | sort)
    ok "$name: the volume is whole again" quietly pagefs check "$v"
}

for step in refs-written refs-renamed; do
    wanted=before
    test $step = refs-written || wanted=after
    killed create "$step" $wanted pagefs branch create new
    killed delete "$step" $wanted pagefs branch delete leaf
    killed rename "$step" $wanted pagefs branch rename leaf new
    killed reset "$step" $wanted pagefs branch reset leaf --keep-as kept
    killed promote "$step" $wanted pagefs branch promote leaf --keep-as kept
    killed snapshot "$step" $wanted pagefs snapshot create s --of leaf
done
# A large catalog: the first change after opening writes all of it, and later ones are appended.
for step in refs-appended refs-committed; do
    again
    PAGEFS_TEST_SMALL_CATALOG=0 PAGEFS_FAILPOINT=$step:2 mount_vol "$v" "$m" ||
        bail "$step: no mount"
    quietly pagefs branch create whole && quietly pagefs branch create appended ||
        bail "$step: no branches"
    fails 1 'without an answer' "$step: the mount is killed" pagefs branch create last
    umount_vol "$m"
    wanted='whole appended'
    test $step = refs-appended || wanted+=' last'
    is "$(pagefs branch list --json | jq -r '[.branches[3:][].name] | join(" ")')" "$wanted" \
        "$step: the catalog has what was committed"
    ok "$step: the volume is whole" quietly pagefs check "$v"
    ok "$step: it can be changed" quietly pagefs branch create next
done
killed delete branch-removal after pagefs branch delete leaf

# ---- the first open of a new branch --------------------------------------------------------------

again
quietly pagefs branch create new
cp -a --sparse=always "$v" "$T/new"
for step in branch-mkdir branch-created manifest-written manifest-renamed refs-written \
    refs-renamed; do
    rm -rf "$v"
    cp -a --sparse=always "$T/new" "$v"
    run env "PAGEFS_FAILPOINT=$step" mount.pagefs "$v" "$m" -o branch=new
    not_ok "first open at $step: no mount" test "$code" = 0
    umount -l "$m" 2>/dev/null
    ok "first open at $step: the volume is whole" quietly pagefs check "$v"
    mount_vol "$v" "$m" -o branch=new || bail "first open at $step: no mount afterwards"
    ok "first open at $step: the branch can be read" cmp "$T/good" "$m/file"
    ok "first open at $step: it has dropped its parent's postmaster.pid" \
        test ! -e "$m/data/postmaster.pid" -a -e "$m/data/PG_VERSION"
    echo 815 >"$m/data/postmaster.pid"
    sync "$m/data/postmaster.pid"
    crash_and_mount "$v" "$m" -o branch=new || bail "first open at $step: no mount after a crash"
    is "$(cat "$m/data/postmaster.pid")" 815 "first open at $step: its own it keeps"
    umount_vol "$m"
    mount_vol "$v" "$m" -o branch=main || bail "no mount of main"
    is "$(cat "$m/data/postmaster.pid")" 4711 "first open at $step: the parent has its own still"
    umount_vol "$m"
    ok "first open at $step: the volume is whole again" quietly pagefs check "$v"
done

done_testing
