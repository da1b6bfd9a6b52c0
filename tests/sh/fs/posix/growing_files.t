#!/bin/bash
# tier: full
# A file that grows as a table of Postgres 15 does, by lseek(SEEK_END) and a write, costs two
# requests a page. Its size stays exact, and writes still remove suid and capabilities.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq python3 setpriv getfattr setfattr

v=$T/v m=$T/m
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o branch=main,supervise || bail 'no mount'
cd "$m" || bail 'no directory'
chmod 777 .

# One process of another user keeps the file open. For each line "PAGES LOOKS" it adds that many
# pages, then looks at the size that often, and prints it in pages.
coproc writer {
    exec setpriv --reuid 1001 --regid 1001 --clear-groups -- /usr/bin/python3 -uc '
import os, sys
fd = os.open("table", os.O_RDWR | os.O_CREAT, 0o755)
for line in sys.stdin:
    pages, looks = map(int, line.split())
    for _ in range(pages):
        os.pwrite(fd, b"x" * 8192, os.lseek(fd, 0, os.SEEK_END))
    print(*{os.lseek(fd, 0, os.SEEK_END) // 8192 for _ in range(looks)})'
}
grow() { echo "$1 ${2:-1}" >&"${writer[1]}" && read -r pages <&"${writer[0]}"; }
count() { pagefs status -V "$v" --json | jq ".requests.$1 // 0"; }

grow 1
xattrs=$(count getxattr) attrs=$(count getattr)
grow 200
is "$pages" 201 'each page is written behind the last one'
ok '... without a GETXATTR for each' test $(($(count getxattr) - xattrs)) -lt 10
ok '... and with one GETATTR' test $(($(count getattr) - attrs)) -lt 210
attrs=$(count getattr)
grow 1 200
ok 'the size of a file that has stopped growing is cached' test $(($(count getattr) - attrs)) -lt 10

grow 1 0
truncate -s $((5 * 8192)) table
grow 1
is "$pages" 6 'the writer sees that another process has truncated the file'
grow 1 0
head -c 8192 /dev/zero >>table
grow 1
is "$pages $(stat -c %s table)" "9 $((9 * 8192))" '... or has extended it'

chmod 6755 table
grow 2
is "$(stat -c %a table)" 755 'suid and sgid that are set between two pages are removed'
ok 'capabilities are set' \
    setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 table
setfattr -n user.note -v kept table
grow 2
is "$(getfattr -m- table | grep -v '^#' | xargs)" user.note '... and removed, and nothing else is'

grow 1 0
kill9_daemon "$v"
grow 2
is "$pages $(tr -d x <table | wc -c)" '16 8192' 'the file goes on growing after kill -9'

end_process TERM "${writer_PID:?}"
cd /
ok 'unmounted' pagefs umount "$m"
done_testing
