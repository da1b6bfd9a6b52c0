# shellcheck shell=bash
# A stand-in for S3 behind a proxy, for tests of slow and stalling uploads. Sourced behind
# remote.sh. A line in $T/harm tells the proxy what to do (tests/tools/faultproxy.py).

bucket_up() {
    local port
    need python3 jq curl
    port=$(free_ports 2)
    unset "${!AWS_@}"
    export AWS_EC2_METADATA_DISABLED=true HOME=$T AWS_ENDPOINT_URL=http://127.0.0.1:$((port + 1))
    export AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=secret
    spawn python3 "$top/tests/tools/fakes3.py" "$port"
    # shellcheck disable=SC2034 # for the tests: a line for each request
    store_log=$T/spawn.$!.log
    spawn python3 "$top/tests/tools/faultproxy.py" $((port + 1)) "127.0.0.1:$port" "$T/harm"
    wait_for 60 curl -s -o "$T/answer" "$AWS_ENDPOINT_URL/" || bail 'no stand-in for S3'
}

# new_volume NAME: an empty one, as $s, of which the machines a and b know nothing.
new_volume() {
    s=s3://plain/$1
    rm -rf "$T"/{a,b}{,.log}
    quietly mkfs.pagefs "$s" || bail 'no volume'
}

noise() { dd if=/dev/urandom of="$1" bs=1M count="$2" conv=fsync status=none; } # FILE MiB
commit() { echo "$2" | dd of="$1" oflag=append conv=notrunc,fsync status=none; } # FILE LINE
home() { pagefs status -j -V "$T/a" | jq -e ".home | $1"; }

# in_bucket BRANCH/FILE: its contents, as a machine reads them that has nothing.
in_bucket() {
    local status
    on reader "$T/reader.m" -o ro || return
    cat "$T/reader.m/branches/$1"
    status=$?
    umount "$T/reader.m"
    return "$status"
}

store_goes_away() { echo '503 1 PUT' >"$T/harm"; }
store_returns() { rm "$T/harm"; }

# small_disk MiB: mounts $T/disk, with so much free. It is larger than that, so that production's
# sixteenth has room for several segments of journal.
small_disk() {
    mkdir "$T/disk"
    mount -t tmpfs -o "size=$(($1 + 400))M" disk "$T/disk" || skip_all 'needs a tmpfs'
    fallocate -l 400M "$T/disk/.others"
}

# writers_wait MOUNT: and not just for a moment, in which a merge gives up its space.
writers_wait() { pagefs status "$1" | grep -Eq 'PROBLEM +for ([3-9]|[0-9]{2,}) s.*writers wait'; }
