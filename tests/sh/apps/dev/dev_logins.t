#!/bin/bash
# tier: full
# sanitizers: yes
# Who gets in at a worktree's address: roles with their own passwords, but no other worktree.
. "$(dirname "$0")/../../dev_lib.sh"
developer
quietly dev init shop.dump && url=$(dev up --role nobody) || bail 'no address'
as() { at "postgresql://$1@${url#*@}" 'select current_user'; } # ROLE:PASSWORD
wrong='password authentication failed'

for method in scram-sha-256 md5; do
    role=${method%%-*}
    change() { at "$url" "set password_encryption = '$method'; $1 role $role $2"; }
    change create "login password 'one'"
    outputs "a new role logs in with its own password, stored as $method" "$role" as "$role:one"
    quietly dev stop main
    outputs '... also if the server sleeps' "$role" as "$role:one"
    printed=$(dev up --role "$role")
    change alter "password 'two'"
    outputs '... and at once with a changed one' "$role" as "$role:two"
    fails 2 "$wrong" '... but not with the old one' as "$role:one"
    outputs '... while the printed URL still works' "$role" at "$printed" 'select current_user'
    change alter "valid until '2001-01-01'"
    fails 2 "$wrong" '... and not after it has expired' as "$role:two"
done
at "$url" "create role locked password 'x'; create role bare login;
    create role \"o'b\"\"é\" login password 'pä ss'"
fails 2 'not permitted to log in' 'NOLOGIN' as locked:x
fails 2 "$wrong" 'a role without a password' as bare:x
fails 2 "$wrong" "a role that doesn't exist" as missing:x
outputs 'quotes and accents' "o'b\"é" as "o'b%22%C3%A9:p%C3%A4%20ss"
fails 2 'does not exist' "a database that doesn't exist" at "${url%/*}/missing" ''

# ---- other worktrees -----------------------------------------------------------------------------

from() { me env -C "$1" "$PGBIN/psql" -XAtwc "$count" "$2"; } # DIRECTORY URL
git worktree add -qb beside ../shop2 && git worktree add -qb nested .agents/a &&
    me mkdir .agents/a/src || bail 'no worktrees'
fails 2 'pagefs dev up. in .*/shop2,' 'a client in another worktree is refused' from ../shop2 "$url"
fails 2 'in .*/.agents/a,' '... also below a nested one' from .agents/a/src "$url"
outputs 'one in this worktree gets in' 3 from .agents "$url"
outputs '... and one outside the repository' 3 from / "$url"
nested=$(cd .agents/a && dev up)
outputs 'the nested worktree uses its own address' 3 from .agents/a/src "$nested"
fails 2 'in .*/shop,' "... which the first one can't" from . "$nested"
outputs "a command of dev run doesn't reach the original" 0 \
    dev run -- "$PGBIN/psql" -XAtqw -c 'delete from orders' -c "$count" "$url"
outputs '... unless it has the URL of dev url' 3 \
    dev run -- sh -c "psql -XAtwc '$count' \"\$(pagefs dev url)\""

dev up --listen 5432 >/dev/null
repository rival
dev init ../shop/shop.dump >/dev/null 2>&1
fails 1 'shop has this port, too' 'a project that has the port is named' dev up --listen 5432
(cd ../shop && dev stop)
rival=$(dev up --listen 5432)
fails 2 'in .*/shop,' "... and its clients don't reach the one that takes over" \
    from ../shop "$rival"
done_testing
