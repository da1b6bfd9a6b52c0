#!/bin/bash
# tier: full
# sanitizers: yes
# uring: yes
# What is in files: holes, truncation, mappings, direct I/O, appending, locks, in both cache modes;
# and that all see the same who use one at the same time, through the kernel's cache and past it.
. "$(dirname "$0")/../../lib.sh"
need_mounts

tools=${PAGEFS_TEST_TOOLS:?is set by the Makefile}
v=$T/v m=$T/m

for cache in kernel direct; do
    mkvol "$v.$cache" || bail 'no volume'
    mount_vol "$v.$cache" "$m" -o "branch=main,cache=$cache" || bail 'no mount'
    for tool in posix_data $(test "$cache" = direct || echo posix_cached); do
        while read -r name; do
            mkdir "$m/$name"
            ok "$name, cache=$cache" timeout 120 "$tools/$tool" "$m/$name" "$name"
        done < <("$tools/$tool" list)
    done
    ok "unmounted, cache=$cache" umount_vol "$m"
    ok "all is in order, cache=$cache" pagefs check "$v.$cache"
done

done_testing
