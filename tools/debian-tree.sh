#!/bin/bash
# Unpack Debian packages and their dependencies into DIR, which is replaced unless it has their
# newest versions. No code of theirs runs, so any architecture will do. It uses this machine's apt
# and its configuration, but none of its state.
#
#     tools/debian-tree.sh DIR ARCHITECTURE 'SUITE…' PACKAGE…
set -euo pipefail
tree=$(realpath -m "$1") arch=$2 suites=$3
shift 3

state=$(mktemp -d)
trap 'rm -r "$state"' EXIT
chmod 755 "$state" # apt downloads as a user of its own
mkdir -p "$state"/{lists,archives}/partial "$state/none"
: >"$state/status"
# shellcheck disable=SC2016 # apt expands it
mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}
: "${mirror:?apt knows no mirror of Debian: run apt-get update, or set DEBIAN_MIRROR}"
for suite in $suites; do
    archive=${mirror%/}
    [[ $suite != *-security ]] || archive+=-security
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $archive $suite main"
done >"$state/sources.list"
apt=(apt-get -qq -o "Dir::State=$state" -o "Dir::State::status=$state/status" -o "Dir::Cache=$state"
    -o "Dir::Etc::SourceList=$state/sources.list" -o "Dir::Etc::SourceParts=$state/none"
    -o "APT::Architecture=$arch" -o "APT::Architectures=$arch")
asked="$arch $suites $*"
if ! "${apt[@]}" -o Acquire::Languages=none update --error-on=any; then
    grep -qsxF "$asked" "$tree/.complete" || exit 1
    echo "The mirror can't be read, so $tree may lack updates." >&2
    exit 0
fi
wanted=$(echo "$asked" && "${apt[@]}" install --print-uris --no-install-recommends "$@" |
    cut -d' ' -f2 | sort)
test "$wanted" != "$(cat "$tree/.complete" 2>/dev/null)" || exit 0

echo "Unpacking packages of $suites for $arch into $tree"
"${apt[@]}" install --download-only --no-install-recommends "$@"

rm -rf --one-file-system "$tree"
mkdir -p "$tree"/{usr/{bin,sbin,lib,lib64},var/lib/dpkg/info}
ln -s usr/{bin,sbin,lib,lib64} "$tree"
for deb in "$state"/archives/*.deb; do
    # With these two records, dpkg-query can tell which package a file is from.
    name=$(dpkg-deb -f "$deb" Package)
    dpkg-deb --fsys-tarfile "$deb" | tar -C "$tree" --keep-directory-symlink -xv |
        sed 's,^\./$,./.,; s,^\.,,; s,/$,,' >"$tree/var/lib/dpkg/info/$name.list"
    printf '%s\nStatus: install ok unpacked\n\n' "$(dpkg-deb -f "$deb")"
done >"$tree/var/lib/dpkg/status"

# Seen from outside the tree, an absolute link would lead to this machine's library.
find "$tree/usr/lib" -name '*.so*' -lname '/*' | while read -r link; do
    ln -sfr "$tree$(readlink "$link")" "$link"
done
echo "$wanted" >"$tree/.complete"
