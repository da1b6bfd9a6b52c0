#!/bin/bash
# tier: full
# A cut-over tries each of the user's passwords at the source, before it fences that.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/cutover.sh"

production "${logical[@]}"
sql "$port" "alter database postgres owner to app; grant pg_signal_backend to app;
    create role web login password 'w'; create role spaced login password ' s ';
    create role trusted login password 't'; create role remote login password 'r';
    create role hashed login password 'h'"
sed -i -e '1i host all trusted 127.0.0.1/32 trust' -e '1i host all remote 127.0.0.1/32 reject' \
    "$prod/pg_hba.conf"
quietly sql "$port" 'select pg_reload_conf()'
quietly follow --logical "$url" || bail 'no follower'
trust_locally
hash=$(sql "$port" "select rolpassword from pg_authid where rolname = 'hashed'")

# with_passwords [LINE…]: a cut-over with the right passwords, except for these.
with_passwords() {
    printf '%s\n' "app:$secret" postgres: web:w 'spaced: s ' trusted:t remote:r "hashed:$hash" \
        "$@" >"$T/passwords"
    cutover --fence --no-rehearsal --passwords "$T/passwords" "${options[@]}"
}
options=()

fails 1 'obstacle .passwords.: the source rejects the password of the role web' 'a wrong password' \
    with_passwords web:mistyped
unlike "$err" 'read-only|mistyped' '... is found before the fence, and is not shown'
fails 1 'rejects the password of the role web.*blank' 'a blank at its end' with_passwords 'web:w '
fails 1 'obstacle .passwords.: the password of the role trusted .* tried.*blank' \
    "... also if the source doesn't ask for it" with_passwords 'trusted: t'

options=(--ignore passwords)
tells 0 'is production.*ignored .passwords.: .* role web' 'a new password can be meant' \
    with_passwords web:new
is "$(grep -o 'password of the role [a-z]*' <<<"$err" | cut -d' ' -f5 | xargs)" \
    'hashed remote trusted web' "... and those that can't be tried are named"
ok 'the new password works' logs_in web new
ok '... and so does one with blanks' logs_in spaced ' s '
ok '... and a hash' logs_in hashed h
end_all
