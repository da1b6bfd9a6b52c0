# shellcheck shell=bash disable=SC2034,SC2154 # variables are shared with lib.sh and the tests
# Checks, by a program's system calls, that it relies on nothing that POSIX lets a power cut take.
# Unlike ext4 (power.sh), that is strict about names, and about the order of syncs. Sourced after
# lib.sh. Paths are relative to $T, and patterns are Python's regular expressions for a whole path.

need strace python3
strace -qq -e trace=none true 2>"$T/.err" || skip_all "needs ptrace: $(head -n1 "$T/.err")"

# Put one of these before a command. The first follows its threads and children, too. Since the
# tracer is no parent, the command keeps the process id.
calls='?open,openat,openat2,write,writev,pwrite64,pwritev,pwritev2,ftruncate,fallocate,utimensat'
calls+=',?mkdir,mkdirat,?rename,?renameat,renameat2,?unlink,unlinkat,?rmdir,fsync,fdatasync,syncfs'
traced_alone=(strace -D -qq -z -y -s0 -e "trace=$calls" -e signal=none -A -o "$T/trace")
traced=("${traced_alone[@]}" -f --seccomp-bpf)

forget_trace() { : >"$T/trace"; }

# left_unsynced FILE: as if a process had been killed between renaming it and syncing its directory.
left_unsynced() { echo "mkdir(\"$T/$1\", 0700) = 0" >>"$T/trace"; }

# durable NAME PATTERN [OPTION…]: all changes to such paths are durable, and there were some.
# unsynced.py has the options, such as --before 'rename PATTERN'.
durable() { outputs "$1" '' python3 -IS "$top/tests/sh/fs/power/unsynced.py" "$T" "${@:2}"; }
