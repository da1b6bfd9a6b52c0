#!/bin/bash
# tier: quick
# The README's database for each git branch, as an ordinary user types it.
. "$(dirname "$0")/../dev_lib.sh"
. "$(dirname "$0")/../examples.sh"
developer
pagefs() { me pagefs "$@"; }

ok 'a dump is imported' from_readme 'pagefs dev init shop.dump'
# shellcheck disable=SC2016 # from_readme expands it
from_readme 'echo "DATABASE_URL=$(pagefs dev up)" >>.env'
url=$(sed 's/^DATABASE_URL=//' .env)
outputs '... and has an address' 3 at "$url" "$count"

ok 'git switches to a new branch' from_readme 'git switch -c feature/login'
outputs '... whose copy can be changed' 1 at "$url" "delete from orders where id > 1; $count"
git switch -q main
outputs 'main still has its rows' 3 at "$url" "$count"
git switch -q feature/login
outputs '... and so has the branch' 1 at "$url" "$count"
done_testing
