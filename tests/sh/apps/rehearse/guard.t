#!/bin/bash
# tier: full
# sanitizers: yes
# A rehearsal's command reaches only the copy, itself and what is allowed: as root.
# shellcheck disable=SC2016 # for the command's shell
. "$(dirname "$0")/../../dev_lib.sh"
. "$(dirname "$0")/guard_lib.sh"
need make strace python3
developer
production 7001
connects=(sh -c 'python3 connects.py "$@" && psql -Xqc select' -)

prints 2 "psql tried to connect to 127.0.0.1:7001.*add --allow-connect 127.0.0.1:7001" \
    'a URL as an argument is stopped' rehearse -- psql "$url" -c "$drop"
unlike "$out$err" secret '... and its password stays secret'
fails 125 'takes HOST:PORT' 'an allowed address needs a port' rehearse --allow-connect db -- true
DATABASE_URL=$url prints 1 'phone of public.customers is dropped' "the copy's URL wins" \
    rehearse -- sh -c 'psql -X "$DATABASE_URL" -c "$0"' "$drop"

printf 'DATABASE_URL=%s\n' "$url" >.env
printf 'include .env\nmigrate:\n\t@psql -X $(DATABASE_URL) -c "%s"\n' "$drop" >Makefile
prints 2 'error: psql tried to connect to 127.0.0.1:7001' 'a Makefile with .env' \
    rehearse -- make migrate

fails 2 '<EACCES EACCES EACCES EACCES EACCES ENOTSUP ENOSYS>' 'each way to production fails' \
    rehearse -- "${connects[@]}" tcp:7001 mapped:7001 threads:7001 beside:7001 \
    "unix:$PGHOST/.s.PGSQL.7001" fastopen:7001 uring
prints 2 'error: .* to 127.0.0.1:5432' "an attempt on Postgres' own port fails the rehearsal" \
    rehearse -- "${connects[@]}" tcp:5432

# Two services that speak no protocol of Postgres.
spawn python3 -c 'import signal, socket
tcp = socket.create_server(("127.0.0.1", 7002))
unix = socket.create_server("service", family=socket.AF_UNIX)
signal.pause()'
wait_for 30 test -S service
fails 0 'add --allow-connect 127.0.0.1:7002.*<EACCES EACCES ENOENT>' 'other services are refused' \
    rehearse -- "${connects[@]}" tcp:7002 unix:service "unix:$T/none"
like "$out" 'warning: python3 tried to connect to 127.0.0.1:7002' '... which the report says'
unlike "$out$err" "$T/none" '... but not for a socket that is missing'
read -ra allowed < <(grep -o -- '--allow-connect .*' <<<"$out" | xargs)
fails 0 '<ok ok>' '... and the options that it prints allow them' \
    rehearse "${allowed[@]}" -- "${connects[@]}" tcp:7002 unix:service
prints 2 'error: The command failed.*warning: python3 tried' 'a refusal hides no failure' \
    rehearse -- sh -c 'python3 connects.py tcp:7002; psql -Xc "select 1 / 0"'
fails 0 '<ok ok ok ok>' "the command's own ports and sockets work, and so does UDP" \
    rehearse -- "${connects[@]}" own:7007 own_unix:mine "own_unix:$T/mine too" udp:5432

mkfifo go
quietly rehearse -- sh -c '(read x <go; python3 connects.py tcp:7001) >late 2>&1 & psql -Xc select'
echo >go
wait_for 30 test -s late
is "$(<late)" '<ENOSYS>' 'a process that outlives pagefs connects to nothing'

without_seccomp() { # LeakSanitizer doesn't work under a tracer
    ASAN_OPTIONS=detect_leaks=0 strace -f -b execve -o /dev/null -e inject=seccomp:error=ENOSYS \
        pagefs rehearse -V "$m" "$@"
}
fails 125 "can't keep it from other servers.*add --allow-connect all" 'no seccomp, no rehearsal' \
    without_seccomp -- touch ran
ok "... and the command hasn't run" test ! -e ran
says 'Nothing kept the command' '... unless the user turns the guard off' \
    without_seccomp --allow-connect all -- psql -Xc select
production_is_untouched

fails 0 '<ok>' 'an allowed server is reached' \
    rehearse --allow-connect localhost:7001 -- \
    sh -c "psql -X $url -c select && python3 connects.py threads:7001 && psql -Xc select"
done_testing
