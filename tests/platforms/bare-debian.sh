#!/bin/bash
# Run a command in a fresh clone of HEAD, in a bare Debian that has its security updates. The tree
# is made in DIR unless it is there; it shares this machine's kernel, devices and network.
#
#     tests/platforms/bare-debian.sh DIR SUITE COMMAND…
set -eu
tree=$(realpath -m "$1") suite=$2
shift 2
cd "$(dirname "$0")/../.."

if test ! -d "$tree"; then
    # shellcheck disable=SC2016 # apt expands it
    mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed q)}
    rm -rf --one-file-system "$tree.new"
    mkdir -p "${tree%/*}"
    mmdebstrap --quiet --variant=minbase --include=make "$suite" "$tree.new" \
        "deb ${mirror%/} $suite main" "deb ${mirror%/}-security $suite-security main"
    cp /etc/hosts "$tree.new/etc"
    git init -q "$tree.new/usr/src/pagefs"
    mv "$tree.new" "$tree"
fi
git -C "$tree/usr/src/pagefs" fetch -q "$PWD" HEAD
git -C "$tree/usr/src/pagefs" checkout -q FETCH_HEAD

# A chroot would not do: user namespaces are refused in one. What the command leaves running ends
# with the namespace of processes.
# shellcheck disable=SC2016 # for the inner shell
exec unshare --mount --pid --fork --kill-child bash -ec '
    mount --bind "$0" "$0" && cd "$0"
    mount -t proc proc proc
    mount --rbind /dev dev
    mount --rbind /sys sys
    pivot_root . mnt && umount -l /mnt && cd /usr/src/pagefs
    env -i PATH=/usr/sbin:/usr/bin HOME=/root "$@"; exit' "$tree" "$@"
