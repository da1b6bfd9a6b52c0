#!/bin/bash
# Builds the images for the test cluster in DIR with podman, whose storage is in DIR too. As root.
#
#   images.sh DIR packages DEBS   localhost/pagefs:packaged, by packaging/Containerfile from the
#                                 packages in DEBS; and localhost/postgres:stand-in
#   images.sh DIR programs BIN TAG    localhost/pagefs:TAG: that image with the programs in BIN
#   images.sh DIR load IMAGE...   gives images to the nodes: only the layers that they lack
#   images.sh DIR podman ARG...   any other command
set -euo pipefail

die() { echo "${0##*/}: $*" >&2 && exit 1; }

(($# >= 3)) || die "usage: DIR packages|programs|load|podman ARGUMENT..."
here=$(dirname "$(realpath "$0")") dir=$(realpath -m "$1") images=$(realpath -m "$1")/images
mkdir -p "$images"
work=$(mktemp -d -p "$images")
trap 'rm -rf "$work"' EXIT

# In a mount namespace of its own, podman can't leave mounts behind, nor files on the machine.
# It refuses a runroot whose path has over 50 characters.
podman() {
    # shellcheck disable=SC2016 # for the inner shell
    TMPDIR=$work unshare -m --propagation private sh -ec '
        for own in /var/lib /run/lock /dev/shm; do mount -t tmpfs tmpfs $own; done
        mkdir -p "$0" /var/lib/run
        mount --bind "$0" /var/lib/run
        exec podman "$@"' "$images/run" \
        --root "$images/storage" --runroot /var/lib/run --tmpdir "$images/tmp" \
        --network-config-dir "$images/networks" --storage-driver overlay \
        --cgroup-manager cgroupfs --events-backend none "$@"
}

build() { podman build --isolation chroot --network host --pull-never --layers "$@"; }

# In place of debian:12-slim: a Debian from where this machine has its packages.
make_base() {
    local mirror
    # shellcheck disable=SC2016 # for apt
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Codename: bookworm' |
        sed -n 1p)
    test -n "$mirror" || die 'this needs Debian 12, after apt-get update'
    unshare -m --propagation private mmdebstrap --quiet --variant=apt --dpkgopt=force-unsafe-io \
        --dpkgopt='path-exclude=/usr/share/man/*/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
        bookworm "$work/base.tar" "deb $mirror bookworm main"
    podman import --quiet --change ENV=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin \
        "$work/base.tar" localhost/debian:12
}

from_packages() {
    podman image exists localhost/debian:12 || make_base
    build --build-arg BASE=localhost/debian:12 -t localhost/pagefs:packaged \
        -f "$here/../../packaging/Containerfile" "$1"
    build -t localhost/postgres:stand-in "$here/postgres"
}

from_programs() {
    mkdir -p "$work"/usr/{bin,sbin}
    find "$1" -type f -name 'pagefs*' -executable -exec cp -t "$work/usr/bin" {} +
    find "$1" -type f -name mount.pagefs -exec cp -t "$work/usr/sbin" {} +
    echo "$2" >"$work/usr/tag" # so that two tags don't share the layer
    printf 'FROM localhost/pagefs:packaged\nCOPY usr /usr\n' >"$work/Containerfile"
    build --quiet -t "localhost/pagefs:$2" "$work"
    podman image prune --force >/dev/null # earlier builds
}

load() {
    local image node
    for image; do
        rm -rf "$work/oci"
        podman save --quiet --format oci-dir --uncompressed -o "$work/oci" "$image"
        for node in "$dir"/node[0-9]; do
            "$node/enter" ctr -n k8s.io content ls -q | tr : / >"$work/known"
            tar -C "$work/oci" --exclude-from "$work/known" -c oci-layout index.json blobs |
                "$node/enter" ctr -n k8s.io images import - >/dev/null
        done
    done
}

case $2 in
packages) from_packages "$3" ;;
programs) from_programs "$3" "${4:?is the tag}" ;;
load) load "${@:3}" ;;
podman) podman "${@:3}" ;;
*) die "there is no command $2" ;;
esac
