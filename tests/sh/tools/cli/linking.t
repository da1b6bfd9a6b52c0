#!/bin/bash
# tier: full
# Servers and the mount helper link no library that they have no use for.
. "$(dirname "$0")/../../lib.sh"
need ldd

# links PROGRAM PATTERN
links() { grep -E "$2" <<<"$(ldd "$PAGEFS_BIN/$1")"; }

ok 'mount.pagefs links libfuse' links mount.pagefs libfuse
not_ok '... but no ncurses' links mount.pagefs 'curses|libtinfo'
for program in pagefs-pageserver pagefs-safekeeper; do
    ok "$program links the C library" links "$program" 'libc\.'
    not_ok '... but none of libfuse, libpq and ncurses' links "$program" 'libfuse|libpq|curses'
done

done_testing
