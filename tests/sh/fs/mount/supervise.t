#!/bin/bash
# tier: full
# Option supervise: the mount's process is killed or replaced, and programs notice only a pause.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq python3

v=$T/volume m=$T/m main=$T/m/branches/main
mkvol "$v" || bail 'no volume'
up() { mount_vol "$v" "$m" -o "supervise,log=$v.log${1:+,$1}"; }
down() { pagefs umount "$m" && wait_for 60 ended "$supervisor"; }
look() { supervisor=$(json_of .supervisor.pid pagefs status "$v"); }
crashes() { json_of .supervisor.crashes pagefs status "$v"; }
crash() { end_process KILL "$(json_of .pid pagefs status "$v")"; }
py() {
    (cd "$main" && python3 -c "import ctypes, os, sys
libc = ctypes.CDLL(None)
$1" "${@:2}")
}

fails 1 'only for writable mounts' 'not with ro' mount.pagefs "$v" "$T" -o supervise,ro
fails 32 'none' 'errors of mounting reach the user' \
    mount.pagefs "$v" "$(mkdir "$m" && echo "$m")" -o supervise,branch=none
mount_vol "$v" "$m"
fails 1 'mount it with -o supervise' 'no restart without a supervisor' pagefs restart "$v"
umount_vol "$m"

# ---- killed between carrying a request out and answering it --------------------------------------

# once REQUEST PYTHON
once() {
    PAGEFS_FAILPOINT=$1-unanswered up && look || bail 'no mount'
    run py "$2"
    is "$code$err $(crashes)" '0 1' "$1 is repeated, and succeeds"
    down
}
once create "os.write(os.open('a', os.O_CREAT | os.O_EXCL | os.O_WRONLY), b'a')"
once write "os.write(os.open('a', os.O_APPEND | os.O_WRONLY), b'+')"
once open "assert open('a').read() == 'a+'"
once read "assert open('a').read() == 'a+'"
once fsync "os.fsync(os.open('a', os.O_WRONLY))"
once mkdir "os.mkdir('d')"
once rmdir "os.rmdir('d')"
once mknod "os.mkfifo('fifo')"
once unlink "os.unlink('fifo')"
once symlink "os.symlink('a', 's')"
once link "os.link('a', 'b'); assert os.stat('a').st_nlink == 2"
once rename "os.rename('b', 'c')"
once rename2 "assert libc.renameat2(-100, b'c', -100, b's', 2) == 0"
once setxattr "os.setxattr('a', 'user.x', b'x', os.XATTR_CREATE)"
once removexattr "os.removexattr('a', 'user.x')"
once tmpfile "os.write(os.open('.', os.O_TMPFILE | os.O_RDWR), b'x')"
once mkdir "os.mkdir('../dev')"
once rename "os.rename('../dev', '../test')"
once mkdir "os.mkdir('../../snapshots/s@test')"
once rmdir "os.rmdir('../../snapshots/s')"
up && find "$main/../test" -mindepth 1 -delete && down
once rmdir "os.rmdir('../test')"
up && look
is "$(cd "$main" && echo * "$(readlink c) $(<s)")" 'a c s a a+' 'each has happened once'

# ---- what is open stays open ---------------------------------------------------------------------

for state in one two; do
    echo $state >"$main/state" && pagefs snapshot create -V "$v" $state >"$T/.out"
done
mkdir "$m/branches/dev" "$main/many"
touch "$main"/many/{1..3000}
ok 'unlinked and nameless files, listings, snapshots, branches and locks outlive the process' py "
import fcntl, subprocess
def read(fd):
    os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
    return os.pread(fd, 99, 0)
unlinked = os.open('gone', os.O_CREAT | os.O_RDWR | os.O_TRUNC)
os.write(unlinked, b'unlinked')
os.unlink('gone')
nameless = os.open('.', os.O_TMPFILE | os.O_RDWR)
os.write(nameless, b'nameless')
past = os.open('../../snapshots/one/state', os.O_RDONLY)
dev = os.open('../dev/new', os.O_CREAT | os.O_RDWR | os.O_TRUNC)
os.write(dev, b'dev')
fcntl.flock(dev, fcntl.LOCK_EX)
branches, listing = os.scandir('..'), os.scandir('many')
names = [next(listing).name]
os.kill(int(sys.argv[1]), 9)
os.statvfs('.')
assert open('../../snapshots/two/state').read() == 'two\n'
assert [read(fd) for fd in (unlinked, past, dev)] == [b'unlinked', b'one\n', b'dev']
assert libc.linkat(nameless, b'', -100, b'named', 0x1000) == 0 and read(nameless) == b'nameless'
assert sorted(map(int, names + [e.name for e in listing])) == list(range(1, 3001))
assert sorted(e.name for e in branches) == ['dev', 'main']
assert subprocess.call(['flock', '-n', '../dev/new', 'true']) == 1" "$(daemon_pid "$v")"
all_closed() { test "$(json_of '[.. | .open_handles? // 0] | add' pagefs status "$v")" = 0; }
ok '... and are closed in the end' wait_for 60 all_closed
down

PAGEFS_FAILPOINT=refs-renamed up && look
ls "$m/branches/dev" >"$T/.out"
fails 1 'without an answer' 'a command is cut short by a crash' \
    pagefs branch rename -V "$v" dev other
ok '... the kernel learns what it has changed' wait_for 60 test ! -e "$m/branches/dev"
down

# ---- an upgrade ----------------------------------------------------------------------------------

mkdir "$T/bin" && cp "$PAGEFS_BIN/mount.pagefs" "$T/bin/"
PATH=$T/bin:$PATH up branch=main && look
exec {file}>"$m/upgraded"
echo before >&"$file"
install -m 755 /bin/false "$T/bin/mount.pagefs"
fails 1 'nothing was changed' 'a program that cannot continue is refused' pagefs restart "$m"
crash
is "$(crashes)" 1 '... and not used after a crash'
install -m 755 "$PAGEFS_BIN/mount.pagefs" "$T/bin/mount.pagefs"
says 'has replaced' 'pagefs restart' pagefs restart "$m"
ok '... runs the new program' test "/proc/$(daemon_pid "$v")/exe" -ef "$T/bin/mount.pagefs"
echo after >&"$file"
exec {file}>&-
is "$(<"$m/upgraded")" $'before\nafter' '... with the same files'
ok 'the root is restored' pagefs branch restore -V "$v" main --to one
crash
is "$(<"$m/state")" one '... and stays so'

# ---- the end -------------------------------------------------------------------------------------

ok 'SIGTERM to the supervisor' end_process TERM "$supervisor"
outputs '... unmounts' '' mounts_below "$T"
up && look
gives_up() {
    pgrep -P "$supervisor" | xargs -r kill -KILL
    ended "$supervisor"
}
ok 'crashes without end: the supervisor gives up' wait_for 120 gives_up
stat -f "$m" >"$T/.out" 2>&1 # waits for a child of the last process, which would have the lock, too
like "$(<"$v.log")" 'dies again and again[^=]* time=20[0-9T:-]+Z' '... and says so, and when'
ok '... it can be mounted again' up
look
end_process KILL "$supervisor"
ok 'a mount goes on without its supervisor' touch "$main/alone"
says 'PROBLEM.*supervisor.* is gone' '... which is a problem' pagefs status "$v"
fails 1 'supervisor was killed' '... but is not restarted' pagefs restart "$v"
down
wait_for 60 ended "$(daemon_pid "$v")"
ok 'the volume is clean' pagefs check "$v"
done_testing
