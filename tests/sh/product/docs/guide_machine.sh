# shellcheck shell=bash
# A fresh Debian that boots with systemd, in a container without a network. Its packages come from
# where this machine has its own. Sourced behind examples.sh.
#
#     machine_begin                 start to install it in $root, in the background
#     machine_stock DIR PACKAGE…    wait for that; put DIR's packages into /srv, and download what
#                                   they and the others need
#     boot [OPTION…], power_off     the options are systemd-nspawn's; $init is its systemd
#     there SCRIPT                  run this as its root, in /srv
#     try PAGE [N]                  check that a page's commands succeed there

root=$T/root

# ---- control groups, which several systemds must not share ---------------------------------------

# The directories of this process in the hierarchies that systemd manages.
own_cgroups() {
    local dir
    dir=$(findmnt -nfo TARGET -t cgroup2) && echo "$dir$(sed -n 's/^0:://p' /proc/self/cgroup)"
    dir=$(findmnt -nfo TARGET -t cgroup -O name=systemd) &&
        echo "$dir$(sed -n 's/^[0-9]*:name=systemd://p' /proc/self/cgroup)"
}
enter_cgroup() {
    local dir
    for dir in $(own_cgroups); do
        remove_cgroup "$dir/$1" # that of an earlier boot may take no process
        mkdir -p "$dir/$1" && echo $BASHPID >"$dir/$1/cgroup.procs"
    done
}
remove_cgroup() { test ! -d "$1" || find "$1" -depth -type d -delete; }
remove_cgroup_at_end() {
    local dir
    for dir in $(own_cgroups); do at_end+=("wait_for 60 remove_cgroup $dir/$1"); done
}

# ---- installing ----------------------------------------------------------------------------------

machine_begin() {
    local mirror suite
    need_mounts
    need mmdebstrap systemd-nspawn nsenter
    # shellcheck disable=SC2016 # for apt
    read -r mirror suite < <(apt-get indextargets --format '$(REPO_URI) $(CODENAME)' \
        'Label: Debian' "Codename: $(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)")
    test "$suite" = bookworm || skip_all 'needs Debian 12, after apt-get update'
    mount --mkdir -t tmpfs tmpfs /run/systemd/nspawn # it cleans up only there
    mount --mkdir -t tmpfs -o mode=755 tmpfs "$root" # dpkg syncs a lot
    spawn "${own_mounts[@]}" mmdebstrap --variant=apt --include=systemd-sysv,dbus,procps \
        --skip=cleanup/apt "$suite" "$root" "deb $mirror $suite main"
    bootstrap=$!
    remove_cgroup_at_end "test$$"
}

machine_stock() {
    wait "$bootstrap" || bail "$(tail "$T/spawn.$bootstrap.log")"
    cp "$1"/*.deb "$root/srv/" && cp /etc/hosts /etc/resolv.conf "$root/etc/"
    echo 'APT::Install-Recommends false;' >"$root/etc/apt/apt.conf.d/no-recommends"
    quietly chroot "$root" sh -c "apt-get install -dy /srv/*.deb ${*:2}" ||
        bail 'no packages from the mirror'
}

# ---- running -------------------------------------------------------------------------------------

there() {
    nsenter -at "$init" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive \
        bash -ec "cd /srv; $1" </dev/null
}
is_up() {
    init=$(pgrep -xP "$machine" systemd) &&
        [[ $(there 'systemctl is-system-running') =~ running|degraded ]]
}
run_machine() {
    enter_cgroup "test$$"
    exec "${own_mounts[@]}" systemd-nspawn -bD "$root" -M "test$$" --private-network \
        --register=no --keep-unit --link-journal=no --console=passive --timezone=off \
        --bind=/dev/fuse "$@"
}
# shellcheck disable=SC2120 # the options are optional
boot() {
    spawn run_machine "$@"
    machine=$!
    wait_for 180 is_up && adopt "$init" || bail "no boot: $(<"$T/spawn.$machine.log")"
}
power_off() {
    there 'systemctl poweroff' 2>"$T/.err"
    wait_for 180 ended "$machine"
}
machine_end() {
    end_process KILL "$init"
    wait "$machine"
}

try() { ok "$*" there "set -x; $(examples "$@")" || give_up; }
give_up() { diag "$(there 'journalctl -n25; tail -n5 /var/log/postgresql/*')" && bail 'see above'; }
ask() { there "runuser -u postgres -- psql -p $1 -XAtqc \"$2\""; }

# Those in the output of `pagefs import --switch-over`.
commands_for_boot() { sed -n '/until you run:$/,/^    systemctl enable/s/^    //p'; }
