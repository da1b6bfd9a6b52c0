#!/bin/bash
# Builds the Debian packages as a stranger would, in a clone of this tree, and prints that clone's
# build directory. They are built again only if the tree has changed.
set -eu
cd "$(dirname "$0")/../../../.."
unset MAKEFLAGS MAKELEVEL MFLAGS SAN CC CFLAGS WERROR
export DEB_CFLAGS_APPEND='-Og -g0' # compiles in half the time

dir=$PWD/build/packages
rm -rf "$dir/dist"
make -s dist BUILD="$dir/dist"
tarball=$(echo "$dir"/dist/*.tar.gz)
if ! cmp -s "$tarball" "$dir/built.tar.gz"; then
    rm -rf "$dir"/{origin,clone,built.tar.gz}
    mkdir "$dir/origin"
    tar -C "$dir/origin" --strip-components=1 -xf "$tarball"
    git -C "$dir/origin" init -q
    git -C "$dir/origin" add -f .
    git -C "$dir/origin" -c user.name=t -c user.email=t commit -qm t
    (umask 077 && git clone -q "file://$dir/origin" "$dir/clone")
    make -C "$dir/clone" deb >&2
    cp "$tarball" "$dir/built.tar.gz"
fi
echo "$dir/clone/build"
