#!/bin/bash
# tier: quick
# sanitizers: yes
# What a machine hadn't uploaded before a takeover becomes a branch when it returns, or stays on its
# disk. Plain directories, which get the same operations, say what those branches must hold.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
need_mounts
need python3 jq curl
choose_seed
m=$T/m b=$T/m/branches
unhurried=journal_upload_interval=1h,max_upload_lag=never

# change NUMBER DIR…: the same random writes, truncations and renames in each.
change() {
    python3 - "$seed.$1" "${@:2}" <<'PYTHON'
import os, random, sys
for top in sys.argv[2:]:
    r = random.Random(sys.argv[1])
    for _ in range(400):
        name, kind = f"{top}/{r.randrange(8)}", r.randrange(40)
        fd = os.open(name, os.O_RDWR | os.O_CREAT, 0o644)
        if kind == 0:
            os.rename(name, f"{top}/{r.randrange(12)}")
        elif kind < 8:
            os.ftruncate(fd, r.randrange(200000))
        else:
            os.pwrite(fd, r.randbytes(r.choice([9, 8192, 50000])), r.randrange(200000))
        os.close(fd)
    os.fsync(os.open(top, os.O_RDONLY))
PYTHON
}
crash() { kill9_daemon "$T/$1" && umount_vol "$m"; }
unsent() { pagefs status -j "$1" | jq -r '[.unsent[] | .branch // "directory"] | join(" ")'; }
names() { unsent "$m" | sed -E 's/-20[0-9T.]+//g'; }
same() { diff -r "$T/want/$1" "$b/$2"*; }
all_same() { same main unsent-main && same dev unsent-dev && same theirs main; }
delete_unsent() {
    for name in $(unsent "$m"); do pagefs branch delete -V "$m" "$name" || return; done
}
# Machine b takes over, and writes.
take_over() { on b "$m" -o takeover,ignore=loss && change "$1" "$b/main" "$T/want/theirs"; }

# ---- both have written, and have given the same id to different branches -------------------------

mkdir -p "$T/want/main"
quietly mkfs.pagefs "$s"
on a "$m" -o "$unhurried,flush_journal=4" || bail 'no mount'
change 1 "$b/main" "$T/want/main"
mkdir "$b/idle" && echo idle >"$b/idle/file"
quietly pagefs sync "$m"
cp -r "$T/want/main" "$T/want/theirs"
head -c 20M /dev/urandom | tee "$T/want/main/large" >"$b/main/large"
change 2 "$b/main" "$T/want/main"
# What the parent has cut off must stay hidden when the child makes the file longer.
seq 9999 | tee "$T/want/main/cut" >"$b/main/cut" && truncate -s 9 {"$b","$T/want"}/main/cut
mkdir "$b/dev" && cp -r "$T/want/main" "$T/want/dev"
truncate -s 50000 {"$b","$T/want"}/dev/cut
change 3 "$b/dev" "$T/want/dev"
change 4 "$b/main" "$T/want/main"
crash a
take_over 5 || bail 'no takeover'
mkdir "$b/other" && echo other >"$b/other/file"
quietly pagefs gc -V "$m"
says 'LOST.*branch rescue' 'status on the replaced machine says what to do' pagefs status "$T/a"

cp -a "$T/a" "$T/copy of a"
says 'branch unsent-main-20.*branch unsent-dev-20' 'a copy of its directory is rescued elsewhere' \
    env -C "$T" pagefs branch rescue -V "$m" 'copy of a'
ok '... each branch has its files' all_same
ok '... the copy is untouched' diff -r -x control "$T/a" "$T/copy of a"
quietly pagefs branch rescue -V "$m" "$T/copy of a"
outputs '... a second time adds nothing' 'unsent-main unsent-dev' names
ok '... they can be deleted' delete_unsent
outputs '... and status names none then' '' names
mkvol "$T/foreign"
fails 1 'another volume' "another volume's directory is refused" \
    pagefs branch rescue -V "$m" "$T/foreign"
umount_vol "$m"

metrics=127.0.0.1:$(free_port)
ok 'the machine returns' on a "$m" -o "metrics=$metrics"
ok '... and tells where its writes are' grep -q 'mount.pagefs: .*as branch unsent-main' "$T/a.log"
outputs '... status names only branches' 'unsent-main unsent-dev' names
says 'UNSENT +branch unsent-main' '... also for people' pagefs status "$m"
says 'pagefs_unsent 2' '... and monitoring' curl -s "$metrics/metrics"
ok '... each has its files' all_same
change 6 "$b"/unsent-main* "$T/want/main"
quietly pagefs gc -V "$m"
umount_vol "$m"
on c "$m" || bail 'no mount'
ok '... also after more writes and a merge, on a third machine' all_same
umount_vol "$m"
ok '... and the volume is sound' pagefs check "$T/c"

# ---- nothing was unsent --------------------------------------------------------------------------

on a "$m" && quietly delete_unsent || bail 'no mount'
change 7 "$b/main" "$T/want/theirs"
quietly pagefs sync "$m"
crash a
take_over 8 && umount_vol "$m"
on a "$m" -o "$unhurried" || bail 'no mount'
outputs 'a machine that had uploaded everything leaves nothing' '' names

# ---- the rescue is interrupted -------------------------------------------------------------------

# Machine a, which is mounted, writes and dies.
leave_unsent() {
    quietly pagefs sync "$m"
    rm -r "$T/want/main" && cp -r "$T/want/theirs" "$T/want/main"
    change "$1" "$b/main" "$T/want/main"
    crash a
    take_over "$1.b" || bail 'no takeover'
}
for step in unsent-set-aside unsent-replayed; do
    leave_unsent "$step"
    umount_vol "$m"
    PAGEFS_FAILPOINT=$step prints 1 'killed by signal' "killed at $step" on a "$m"
    on a "$m" -o "$unhurried" || bail 'no mount'
    says '^(unsent-mainpartial )?directory$' '... status names the directory' names
    ok '... its advice works' env PAGEFS_VOLUME="$m" \
        sh -c "$(pagefs status "$m" | grep -o 'pagefs branch rescue.*')"
    outputs '... and leaves only the branch' unsent-main names
    ok '... with its files' same main unsent-main
    quietly delete_unsent
done

# ---- it can't be done ----------------------------------------------------------------------------

leave_unsent 9
cp -a "$T/a" "$T/damaged"
for file in "$T"/damaged/branches/1/journal/*.seg; do flip "$file" 20; done
fails 1 'header' 'a damaged journal is no success' pagefs branch rescue -V "$m" "$T/damaged"
rm "$T"/damaged/branches/1/journal/*
fails 1 'journal is missing' '... nor half a copy' pagefs branch rescue -V "$m" "$T/damaged"
rm "$T"/damaged/branches/1/manifest
fails 1 'has no manifest' '... nor one without a manifest' pagefs branch rescue -V "$m" "$T/damaged"
rm -r "$T"/damaged/branches/*
fails 1 'no data of any' '... nor an unused directory' pagefs branch rescue -V "$m" "$T/damaged"
quietly pagefs retention -V "$m" --time 0 && quietly pagefs gc -V "$m"
umount_vol "$m"
ok 'the common history has expired: the volume is mounted' on a "$m"
ok '... which says why there is no branch' grep -q "no longer in the branch's history" "$T/a.log"
outputs '... and the writes stay' directory names
umount_vol "$m"
says "UNSENT +$T/a/unsent/20" '... as status says without a mount, too' pagefs status "$T/a"

# ---- the longest name, and a copy without the end of its journal ---------------------------------

s=file://$T/second long=$(printf %0250d 0 | tr 0 x)
mkdir "$T/second" && quietly mkfs.pagefs "$s" && on d "$m" -o "$unhurried" || bail 'no mount'
mkdir "$b/$long" && quietly pagefs sync "$m"
head -c 15M /dev/urandom >"$b/$long/sent" && quietly pagefs sync "$m"
exec {lock}<"$T/second/.lock" && flock "$lock" # nothing more is uploaded
head -c 2M /dev/urandom >"$b/$long/unsent"
crash d
exec {lock}<&-
on e "$m" -o takeover,ignore=loss || bail 'no takeover'
says 'branch unsent-2-20' 'an id replaces a name that is too long' \
    pagefs branch rescue -V "$m" "$T/d"
printf '%s\n' "$T"/d/branches/2/journal/*.seg | tail -n+2 | xargs rm
fails 1 'seg is missing' 'a copy that lacks its newest segment is no success' \
    pagefs branch rescue -V "$m" "$T/d"
done_testing
