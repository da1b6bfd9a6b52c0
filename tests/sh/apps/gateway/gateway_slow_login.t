#!/bin/bash
# tier: full
# A client has a minute for its login, as with Postgres. Then it and the log are told why it ends.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop </dev/null
gateway_start --volume "shop=$m" && quietly pagefs db create a || bail 'no database'

began=$SECONDS
exec {silent}<>"/dev/tcp/127.0.0.1/$PAGEFS_PG_PORT" {slow}<>"/dev/tcp/127.0.0.1/$PAGEFS_PG_PORT"
printf '\0\0\0\x2a\0\3\0\0user\0%s\0\0' "$(field a user)" >&"$slow" # a StartupMessage
hear() { timeout 120 tr -cd '[:print:]' <&"$1"; }
says 'SCRAM.*08004.*within a minute' 'a client that sends no password gets an error' hear "$slow"
ok '... after a minute' test $((SECONDS - began)) -ge 59
says '08004.*within a minute' 'so does one that sends nothing' hear "$silent"
like "$(<"$gateway_log")" 'from 127.0.0.1: the login' 'the log has the address and the reason'
done_testing
