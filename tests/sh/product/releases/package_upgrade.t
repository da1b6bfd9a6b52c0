#!/bin/bash
# tier: integration
# The guide's command upgrades the installed packages together, and they reload systemd. These
# packages have the real dependencies on each other and the real scripts, but no files.
. "$(dirname "$0")/../../lib.sh"
need apt-get dh_installdeb dpkg-deb make

mkdir -p "$T/source" "$T/lists/partial" "$T/none" && cd "$T/source" &&
    cp -r "$top/packaging/debian" . || bail 'no copy'
sed -i '/^Depends:/s/, \(fuse3\|adduser\).*//' debian/control
quietly make -f debian/rules override_dh_installsystemd && quietly dh_installdeb &&
    quietly dh_gencontrol -- -v2 && quietly dh_builddeb && cd "$T" || bail 'no packages'
for package in pagefs pagefs-{gateway,pageserver,safekeeper}; do
    for script in postinst postrm; do
        says daemon-reload "$package: $script reloads systemd" dpkg-deb -I "$package"_*.deb $script
    done
done

# installed RELATION: version 1 of all but the CSI driver, which depend on pagefs in this way.
installed() {
    for package in pagefs pagefs-{gateway,pageserver,safekeeper}; do
        dpkg-deb -f "$package"_*.deb | sed "s/^Version: 2/Version: 1/; s/(\(.*\) 2)/($1 1)/"
        printf 'Status: install ok installed\n\n'
    done >status
}
cat >apt.conf <<END
Dir::State "$T"; Dir::State::status "$T/status"; Dir::Cache "$T"; APT::Get::Simulate true;
Dir::Etc::SourceList "/dev/null"; Dir::Etc::SourceParts "$T/none";
END
export APT_CONFIG=$T/apt.conf
changes() { sh -c "$1" | awk '/^(Inst|Remv)/ { print $1, $2 }' | sort | xargs; }
command=$(grep -m1 '^apt-get install' "$top/docs/guides/upgrade.md")

installed '\1'
is "$(changes 'apt-get install -y ./pagefs_*.deb')" 'Inst pagefs' 'one package removes no other'
installed '=' # as in 0.6
is "$(changes "$command")" "$(echo 'Inst pagefs'{,-gateway,-pageserver,-safekeeper})" \
    'the guide upgrades all that are installed'
rm pagefs-gateway_*.deb
fails 100 'remove is disabled' '... and refuses if one is missing' sh -c "$command"
done_testing
