#!/bin/bash
# Stores a developer's home, since 0.5: a git repository with two branches, and its stopped project
# of `pagefs dev`, with a database for each. released_dev.t starts them again.
. "$(dirname "$0")/../../sh/stored.sh"
. "$(dirname "$0")/../../sh/dev_lib.sh"
developer
rm -r .git/hooks

record main dev init shop.dump
at "$(<"$T/expected/main")" 'set synchronous_commit = on; insert into orders values (4)'
record main_rows at "$(<"$T/expected/main")" 'table orders'
git switch -qc feature/login
record login dev url
at "$(<"$T/expected/login")" 'set synchronous_commit = on; delete from orders where id = 2'
record login_rows at "$(<"$T/expected/login")" 'table orders'
quietly dev stop || bail "the project doesn't stop"
store dev home
