#!/bin/bash
# tier: full
# before: tests/released/build.sh 7508505
# A cluster of a release, by default the last one, is upgraded piece by piece, as the guide says,
# while a program writes and syncs. Before and afterwards, a mount of the other version joins.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need jq make gcc

commit=${RELEASED_COMMIT:-7508505}
old=$("$top/tests/released/build.sh" "$commit" 2>"$T/build.log")
case $? in
0) ;;
77) skip_all "needs the git history, to build $commit" ;;
*) bail "$commit can't be built: $(tail "$T/build.log")" ;;
esac
released() { PATH=$old:$PATH "$@"; }
runs() { test "/proc/$1/exe" -ef "$2"; } # ID PROGRAM

# The supervisor starts whatever is installed in the place of its program.
mkdir "$T/installed" && cp "$old/mount.pagefs" "$T/installed"
released served_up && PATH=$T/installed:$old:$PATH elsewhere a branch=main,supervise ||
    bail 'no cluster of the released version'
ok 'the cluster is of the released version' runs "$ps_pid" "$old/pagefs-pageserver"

# It prints each number once that is synced.
spawn python3 -c 'import itertools, os, sys, time
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
for n in itertools.count(1):
    os.write(fd, b"%d\n" % n)
    os.fsync(fd)
    print(n, flush=True)
    time.sleep(0.02)' "$T/a/numbers"
writer=$! synced=$T/spawn.$!.log
count() { grep -cx '[0-9]*' "$synced"; }
has_passed() { test "$(count)" -gt "$1"; }
goes_on() { ok "$1: commits go on" wait_for 60 has_passed $(($(count) + 3)); }

# visit NAME: another machine makes a branch, finds all that was synced, and writes there.
visit() {
    local n dir=$T/$1/branches/$1
    n=$(count)
    elsewhere "$1" && pagefs branch create -V "$T/$1" "$1" &&
        cmp <(seq "$n") <(head -n "$n" "$dir/numbers") &&
        echo "$1" >"$dir/visitor" && sync "$dir/visitor" && pagefs umount "$T/$1"
}

goes_on 'at first'
ok 'a new mount works with old safekeepers and an old pageserver' visit early

# While the next one is away, each commit needs the one that was upgraded last.
for i in 1 2 3; do
    sk_stop "$i"
    goes_on "safekeeper $i is away"
    sk_start "$i" --reserve 64M || bail "safekeeper $i does not start"
    test "$i" != 1 || ok '... an old mount is elected by old and new ones' released visit mixed
done
ok 'a new mount works with new safekeepers and an old pageserver' visit middle

end_process TERM "$ps_pid"
ps_start || bail 'the new pageserver does not start'
goes_on 'the pageserver is upgraded'
ok 'an old mount works with new safekeepers and a new pageserver' released visit late
ok 'a new command works with an old mount' pagefs snapshot create -V "$T/a" upgraded

install -m 755 "$PAGEFS_BIN/mount.pagefs" "$T/installed"
says 'has replaced' 'the mount is upgraded' pagefs restart "$T/a"
daemon_of[$T/a]=$(served_pid a)
adopt "${daemon_of[$T/a]}"
ok '... runs the new program' runs "$(served_pid a)" "$T/installed/mount.pagefs"
goes_on '... with the same open file'
ok 'an old command works with a new mount' released pagefs snapshot delete -V "$T/a" upgraded

ok 'the writer has seen no error' alive "$writer"
end_process TERM "$writer"
umount_vol "$T/a"
ok 'nothing that was synced is lost' visit last
elsewhere all
is "$(cat "$T"/all/branches/{early,mixed,middle,late}/visitor | xargs)" 'early mixed middle late' \
    '... nor what the other machines wrote'

umount_vol "$T/all"
mkvol "$T/new"
ok 'the released version opens a new directory' released pagefs check "$T/new"
done_testing
