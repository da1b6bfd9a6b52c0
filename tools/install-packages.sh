#!/bin/bash
# Install the named Debian or Ubuntu packages, if one is missing. Asks nothing, and leaves no
# service running or enabled that wasn't before. In a name, @PG@ is the distribution's version of
# Postgres.
#
#     tools/install-packages.sh PACKAGE...
set -eu

if ! command -v apt-get >/dev/null; then
    echo "There is no apt-get here, so nothing is installed. On Debian, these are needed: $*" >&2
    exit 0
fi

export DEBIAN_FRONTEND=noninteractive

# Sets $missing. A virtual package (pkg-config on Ubuntu, say) is there if another provides it.
find_missing() {
    local package present major
    present=$(dpkg-query -W -f '${db:Status-Status} ${Package} ${Provides}\n' |
        sed -n 's/^installed//p' | tr ',\n' '  ')
    major=$([[ $* != *@PG@* ]] || apt-cache depends postgresql 2>/dev/null |
        sed -n 's/.*Depends: postgresql-\([0-9]*\)$/\1/p')
    missing=()
    for package in "${@//@PG@/${major:-@PG@}}"; do
        [[ "$present ${missing[*]} " = *" $package "* ]] || missing+=("$package")
    done
}

find_missing "$@"
test ${#missing[@]} -gt 0 || exit 0
if test "$(id -u)" != 0; then
    echo "Missing packages: ${missing[*]}" >&2
    echo "Only root can install them: run this with sudo." >&2
    exit 1
fi
echo "Installing these packages, without starting or enabling their services:"
fold -sw 96 <<<"${missing[*]}" | sed 's/^/    /'

# The links by which systemd or init start something at boot.
boot_links() { find /etc/systemd/system /etc/rc[2-5S].d -type l ! -name 'K*' 2>/dev/null | sort; }

# Debian's packages enable their services, and there is no switch against that. Undo it.
disable_new_services() {
    local link name names=()
    while read -r link; do
        name=${link##*/}
        if [[ $link = /etc/rc* ]]; then
            name=${name#S??}
            test ! -L "$link" || update-rc.d "$name" disable >/dev/null 2>&1 || rm -f "$link"
        elif [[ $(readlink "$link") = /dev/null ||
            $(dpkg-query -S "*/system/${name/@*./@.}" 2>/dev/null) = systemd:* ]]; then
            continue # masks start nothing, and systemd can't boot without its own units
        else
            rm -f "$link"
        fi
        names+=("${name%.service}")
    done < <(boot_links | comm -13 <(echo "$links_before") -)
    test ${#names[@]} = 0 || echo "Not enabled at boot (systemctl enable NAME would):" \
        "$(printf '%s\n' "${names[@]}" | sort -u | xargs)"
}

# for_now FILE LINE…: the file exists until this script ends, unless the machine has its own.
temporary=()
for_now() {
    local mark='# Made by the installation of packages for pagefs, and removed after it.'
    test ! -e "$1" || grep -qxF "$mark" "$1" || return 0
    mkdir -p "${1%/*}"
    printf '%s\n' "${@:2}" "$mark" >"$1"
    chmod 755 "$1"
    temporary+=("$1")
}

links_before=$(boot_links)
trap 'rm -f "${temporary[@]}"; disable_new_services' EXIT
for_now /usr/sbin/policy-rc.d '#!/bin/sh' 'exit 101' # start nothing
[[ " ${missing[*]}" != *" postgresql"* ]] ||
    for_now /etc/postgresql-common/createcluster.d/pagefs.conf 'create_main_cluster = false'

install() {
    apt-get -q -y -o Dpkg::Use-Pty=0 -o DPkg::Lock::Timeout=120 --no-remove \
        --no-install-recommends install "${missing[@]}" </dev/null
}
# Lists may be missing, or name versions that the mirror no longer has.
if ! apt-cache show "${missing[@]}" >/dev/null 2>&1 || ! install; then
    apt-get -q update
    find_missing "$@"
    install
fi
