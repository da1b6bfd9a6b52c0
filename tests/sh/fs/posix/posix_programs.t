#!/bin/bash
# tier: full
# Programs that ask much of a filesystem: rsync, tar and cp there and back with no difference, git,
# a compiler, SQLite from several processes.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need rsync git sqlite3 tar setfacl setfattr make

here=$PWD
v=$T/v m=$T/m src=$T/src
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o branch=main || bail 'no mount'

# ---- there and back --------------------------------------------------------------------------
mkdir -p "$src/x/deep/er"
cp -r /usr/share/doc/bash "$src" 2>/dev/null
(
    cd "$src/x" || exit
    echo text >a
    ln a b
    ln -s nowhere s
    mkfifo p
    mknod c c 1 3
    chown 1234:5678 a
    chmod 6755 a
    truncate -s 1G sparse
    echo data | dd of=sparse bs=1 seek=500000000 conv=notrunc status=none
    touch -d 1960-01-01T00:00:00.123456789Z deep
    touch -h -d 2200-01-01T00:00:00Z s
    setfacl -m u:5:rw a
    setfacl -d -m g:6:rx deep
) || bail 'no files to copy'
setfattr -n user.a -v b "$src/x" 2>/dev/null || diag "no user.* attributes below $T"

same() { rsync -aHAXSicn --delete --numeric-ids "$1/" "$2/" && test -d "$2"; }

ok 'rsync there' rsync -aHAXS --numeric-ids "$src/" "$m/r/"
outputs '... makes the same' '' same "$src" "$m/r"
ok '... and back' rsync -aHAXS --numeric-ids "$m/r/" "$T/back/"
outputs '... too' '' same "$src" "$T/back"
ok 'sparse files take no space' test "$(du -sk "$m/r/x" | cut -f1)" -lt 1000
rm -r "$m/r/x/deep"
touch "$m/r/x/new"
ok 'rsync --delete mends it' rsync -aHAXS --numeric-ids --delete "$src/" "$m/r/"
outputs '... wholly' '' same "$src" "$m/r"
ok 'tar there' tar --sparse --acls --xattrs --xattrs-include='*' -C "$m/r" -cf "$m/tar" .
mkdir "$m/t"
ok '... and out of it' tar --acls --xattrs --xattrs-include='*' --numeric-owner \
    --warning=no-timestamp -C "$m/t" -xpf "$m/tar"
outputs '... makes the same' '' same "$src" "$m/t"
ok 'cp -a' cp -a --sparse=always "$m/r" "$m/c"
outputs '... makes the same' '' same "$src" "$m/c"
ok '... which takes no space either' test "$(du -sk "$m/c/x" | cut -f1)" -lt 1000
ok 'removed' rm -r "$m/r" "$m/t" "$m/c" "$m/tar"

# ---- the upper layer of an overlay, as containers have one ---------------------------------------
mkdir -p "$T/lower/d/sub" "$T/overlay" "$m/upper" "$m/work"
echo lower | tee "$T/lower/gone" "$T/lower/changed" "$T/lower/d/sub/f" >"$T/lower/moved"
over=lowerdir=$T/lower,upperdir=$m/upper,workdir=$m/work
if mount -t overlay overlay "$T/overlay" -o "$over" 2>"$T/why"; then
    o=$T/overlay
    rm "$o/gone" && echo upper >>"$o/changed" && mv "$o/moved" "$o/d/moved" && mkdir "$o/new"
    ok 'files of an overlay are removed, changed, moved' test $? = 0
    ok 'unmounted' umount "$o"
    ok 'mounted again' mount -t overlay overlay "$o" -o "$over"
    is "$(cd "$o" && find . -type f | sort | xargs tail -n1 -v | grep -v '^$')" \
        $'==> ./changed <==\nupper\n==> ./d/moved <==\nlower\n==> ./d/sub/f <==\nlower' \
        '... it is as it was left'
    umount "$o"
else
    skip 'an overlay' "$(<"$T/why")"
fi
rm -r "$m/upper" "$m/work"

# ---- git and a compiler -------------------------------------------------------------------------
mkdir "$m/repo"
export HOME=$T GIT_CONFIG_NOSYSTEM=1
tar -C "$here" --exclude=./build --exclude=./.git -cf - . | tar -C "$m/repo" -xf -
cd "$m/repo" || bail 'no directory'
commit() { git -c user.name=x -c user.email=x@example.org commit -q -m "$1"; }
ok 'git init' git init -q .
ok 'git add' git add -A
ok 'git commit' commit first
ok 'git branches and merges' sh -c 'git checkout -q -b other && rm README.md && git add -A'
commit second
ok '... back' git checkout -q -
ok 'git gc' git gc -q --prune=now
ok 'git fsck' git fsck --strict
ok 'git clone' git clone -q . "$m/clone"
outputs '... is clean' '' git -C "$m/clone" status --short
ok 'the compiler, with two jobs' make -j2 build/posix-obj CC="${CC:-gcc}" \
    -f - <<'MAKE'
.RECIPEPREFIX = >
objects := $(patsubst %.c,build/posix/%.o,$(wildcard base/*.c))
build/posix-obj: build/posix/lib.a
>touch $@
build/posix/lib.a: $(objects)
>ar rcs $@ $^
build/posix/%.o: %.c
>mkdir -p $(@D)
>$(CC) -std=c11 -O1 -D_GNU_SOURCE -I. -c -o $@ $<
MAKE
cd / || exit

# ---- SQLite -------------------------------------------------------------------------------------
sqlite() { sqlite3 -batch -cmd '.timeout 60000' "$@"; }
writer() {
    for _ in {1..25}; do
        echo "BEGIN IMMEDIATE; INSERT INTO t(w, v) VALUES ($1, hex(randomblob(400)));"
        echo 'UPDATE s SET n = n + 1; COMMIT;'
    done | sqlite "$m/db"
}
for mode in wal delete; do
    rm -f "$m"/db*
    sqlite "$m/db" "PRAGMA journal_mode=$mode; CREATE TABLE t(k INTEGER PRIMARY KEY, w, v);
        CREATE TABLE s(n); INSERT INTO s VALUES (0);" >/dev/null
    writers=()
    for w in 1 2 3; do
        writer "$w" >"$T/sqlite.$w" 2>&1 &
        writers+=("$!")
    done
    while
        sqlite "$m/db" 'SELECT (SELECT count(*) FROM t) = (SELECT n FROM s)'
        alive "${writers[0]}"
    do :; done >"$T/sqlite.reads" 2>&1
    wait "${writers[@]}"
    is "$(sort -u "$T/sqlite.reads")" 1 "SQLite, journal_mode=$mode: readers see whole transactions"
    outputs '... writers wait for each other' '' cat "$T"/sqlite.[123]
    outputs '... and nothing is lost' $'ok\n75|75' sqlite "$m/db" \
        'PRAGMA integrity_check; SELECT count(*), (SELECT n FROM s) FROM t'
done
ok 'unmounted' umount_vol "$m"
ok 'all is in order' pagefs check "$v"

done_testing
