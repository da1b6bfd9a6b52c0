# shellcheck shell=bash
# For the tests that open what a release has stored, and for the scripts in tests/released/make that
# store it. Source it before lib.sh.
#
# Such state has paths, ports, user ids and a host name in it. So all of these are the same in
# every run, in namespaces of the test's own: $T is /run/pagefs/test, free_port counts from 20000,
# and the user postgres has the id 5432.
if test -z "${PAGEFS_NETWORK-}" && unshare -n true 2>/dev/null; then
    # shellcheck disable=SC2016 # for the inner shell
    PAGEFS_NETWORK=yes OWN_NETWORK=yes exec unshare --net --ipc --uts \
        sh -c 'ip link set lo up && hostname released && exec bash "$0"' "$0"
fi
released=$(cd "$(dirname "${BASH_SOURCE[0]}")/../released" && pwd)
# shellcheck source=tests/released/lib.sh
. "$released/lib.sh"
if [[ $0 != *.t ]]; then
    PAGEFS_BIN=$("$released/build.sh" "${RELEASE:?names the commit of a release}") || exit
    export PAGEFS_BIN
fi

# lib.sh calls this at its end.
fix_surroundings() {
    need_mounts
    need_namespace
    need jq zstd
    test -n "${PAGEFS_NETWORK-}" || skip_all 'needs network namespaces'

    at_end+=("umount -l /run/pagefs/test; T=$(printf %q "$T")")
    mkdir /run/pagefs/test && mount --bind "$T" /run/pagefs/test || bail 'no fixed directory'
    T=/run/pagefs/test

    sed -E 's/^(postgres:[^:]*):[0-9]+:[0-9]+:/\1:5432:5432:/' /etc/passwd >"$T/.passwd" &&
        sed -E 's/^(postgres:[^:]*):[0-9]+:/\1:5432:/' /etc/group >"$T/.group" &&
        mount --bind "$T/.passwd" /etc/passwd && mount --bind "$T/.group" /etc/group ||
        bail 'no fixed user ids'

    echo 20000 >"$T/.next_port"
    # shellcheck disable=SC2317 # it replaces that of lib.sh
    free_ports() {
        local port
        port=$(<"$T/.next_port")
        echo $((port + $1)) >"$T/.next_port" && echo "$port"
    }

    # The stored clusters are of Postgres 15.
    PGBIN=/usr/lib/postgresql/15/bin
    test -x "$PGBIN/postgres" || PGBIN=$(unpacked_postgres 15)

    if [[ $0 != *.t ]]; then # so that the path of this clone isn't stored
        mkdir "$T/expected" /run/pagefs/bin && mount --bind "$PAGEFS_BIN" /run/pagefs/bin ||
            bail 'no programs'
        PAGEFS_BIN=/run/pagefs/bin PATH=/run/pagefs/bin:${PATH//"$PAGEFS_BIN"/}
    fi
}

# is_since VERSION: the release that stores is this one, or a later one.
is_since() {
    local -A versions=([1]=0.1 [70751f9]=0.2 [e3da713]=0.3 [f3e32df]=0.4 [4582538]=0.5
        [005550c]=0.6 [d15eff9]=0.7 [26b27e9]=0.8 [7508505]=0.9)
    printf '%s\n' "$1" "${versions[$RELEASE]-999}" | sort -CV
}

# Archives are stored as differences from this one, an empty cluster, which is most of their size.
base_of_archives() {
    test -e "$T/.base" || zstd -qd --long=27 "$released/empty_cluster.tar.zst" -o "$T/.base"
    echo "$T/.base"
}

# store NAME PATH…: write these paths below $T, and the directory `expected`, to the archive NAME.
# That ends the script.
store() {
    local archive=$released/$RELEASE/$1.tar.patch
    tar -C "$T" -cf "$T/.tar" --sparse --sort=name --numeric-owner --warning=no-file-ignored \
        --exclude='*.log' --exclude=log expected "${@:2}" || bail 'no archive'
    ok "$archive" zstd -qf -19 --long=29 --patch-from="$(base_of_archives)" "$T/.tar" -o "$archive"
    diag "$(stat -c '%s bytes' "$archive")"
    done_testing
}

# unpack RELEASE NAME: put what that release has stored into $T, in the place of earlier contents.
unpack() {
    local path
    zstd -qfd --long=29 --patch-from="$(base_of_archives)" "$released/$1/$2.tar.patch" \
        -o "$T/.tar" || bail "$1/$2 can't be unpacked"
    for path in $(tar -tf "$T/.tar" | cut -d/ -f1 | uniq); do rm -rf "${T:?}/$path"; done
    tar -C "$T" -xpf "$T/.tar" --numeric-owner && rm "$T/.tar" || bail "$1/$2 can't be unpacked"
}

# releases_with NAME: the releases that have such an archive.
releases_with() { (cd "$released" && dirname -- */"$1.tar.patch"); }

# record FILE COMMAND…, when storing: keep what the command prints.
record() { "${@:2}" >"$T/expected/$1" && test -s "$T/expected/$1" || bail "no record of $1"; }

# as_recorded NAME FILE COMMAND…, in a test: the command prints what it did then.
as_recorded() { outputs "$1" "$(<"$T/expected/$2")" "${@:3}"; }
