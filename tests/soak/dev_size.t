#!/bin/bash
# long: yes
# What test databases at the usual URL cost a project, for docs/figures.md.
. "$(dirname "$0")/../sh/dev_lib.sh"
developer
mib() { du -sm "$volume" | cut -f1; }

dev init shop.dump >/dev/null 2>&1 && url=$(dev up) || bail 'no project'
volume=$(project_dir)/volume
echo "# at first: $(mib) MiB"
for n in 400 800; do
    for _ in {1..400}; do
        echo 'create database test; drop database test;'
    done | "$PGBIN/psql" -Xq -v ON_ERROR_STOP=1 "$url" || bail 'no test database'
    sleep 90 # the mount looks for expired history once a minute
    echo "# after $n test databases: $(mib) MiB"
done
ok 'the project stays below 750 MiB' test "$(mib)" -lt 750
done_testing
