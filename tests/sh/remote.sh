# shellcheck shell=bash
# Machines that mount a volume whose home is object storage, for the shell tests. A machine is a
# directory, which is all that one has of it. Sourced behind lib.sh.

s=file://$T/store # the volume's home
mkdir "$T/store"

# on MACHINE DIR [OPTION…]: mounts the volume there, as that machine does.
on() {
    local machine=$T/$1 dir=$2 id
    shift 2
    mkdir -p "$dir"
    if ! mount.pagefs "$s" "$dir" \
        -o "local=$machine,cache_dir=$T/cache,cache_size=64,journal_upload_interval=1" \
        -o "log=$machine.log" "$@" \
        </dev/null >>"$machine.log" 2>&1; then
        diag "$(tail -n5 "$machine.log")"
        return 1
    fi
    id=$(daemon_pid "$machine")
    if test -n "$id"; then
        # shellcheck disable=SC2004,SC2034 # lib.sh has it, by names
        daemon_of[$dir]=$id
        adopt "$id"
    fi
}

# lose MACHINE DIR: it burns down.
lose() {
    kill9_daemon "$T/$1"
    umount_vol "$2"
    rm -rf "${T:?}/$1"
}

# sent MACHINE: its mount has nothing more to send.
sent() { pagefs status -j -V "$1" | jq -e '.home.lag_bytes == 0 and .home.published_s > 0'; }

# sealed FILE: the JSON of an object.
sealed() { tail -n +2 "$1"; }

# lsn16 LSN: HIGH/LOW as 16 digits.
lsn16() { printf '%08x%08x' "$((16#${1%/*}))" "$((16#${1#*/}))"; }

# named STORE: the names of all objects that its root names, and of those that are always there.
named() {
    local root id manifest from to sum tail
    root=$(sealed "$1/root") || return
    printf '%s\n' root volume "refs-$(jq -r .refs <<<"$root")"
    while read -r id manifest; do
        printf '%s\n' "branches/$id/manifest-$manifest"
        sealed "$1/branches/$id/manifest-$manifest" |
            jq -r --arg id "$id" '.runs[].layers[] |
                "branches/\($id)/layers/\(.number)-\(.checksum).delta"'
    done < <(jq -r '.branches[] | "\(.id) \(.manifest)"' <<<"$root")
    while read -r id from to sum tail; do
        if test -n "$tail"; then
            echo "branches/$id/journal/$tail-$(lsn16 "$from")"
        else
            echo "branches/$id/journal/$(lsn16 "$from")-$(lsn16 "$to")-$sum"
        fi
    done < <(jq -r '.branches[] | .id as $id | .journal[] | "\($id) \(join(" "))"' <<<"$root")
}

# objects STORE: the names of those that are there, but for hints, closers and copies of the root.
objects() {
    (cd "$1" && find . -type f ! -path './.*' ! -path ./hot ! -path ./garbage ! -path './root-*' \
        ! \( -path '*/journal/*' -empty \) -printf '%P\n')
}
