#!/bin/bash
# tier: full
# sanitizers: yes
# A rehearsal's command reaches no other Postgres: as root.
# shellcheck disable=SC2016 # for the command's shell
. "$(dirname "$0")/../../dev_lib.sh"
. "$(dirname "$0")/guard_lib.sh"
need make strace python3
developer
production 7001
connects=(sh -c 'python3 connects.py "$@" && psql -Xqc select' -)

fails 125 "names the server at 127.0.0.1:7001.*sh -c 'psql" 'a URL as an argument is refused' \
    rehearse -- psql "$url" -c "$drop"
unlike "$err" secret '... without its password'
fails 125 'names the server' '... also before a gateway is asked' pagefs db rehearse -- psql "$url"
fails 125 'takes HOST:PORT' 'an allowed address needs a port' rehearse --allow-connect db -- true
DATABASE_URL=$url says 'phone of public.customers is dropped' 'the advice works' \
    rehearse -- sh -c 'psql -X "$DATABASE_URL" -c "$0"' "$drop"

printf 'PORT=7002\nDATABASE_URL=%s\n' "$url" >.env
printf 'include .env\nmigrate:\n\t@psql -X $(DATABASE_URL) -c "%s"\n' "$drop" >Makefile
prints 2 'psql tried to connect to 127.0.0.1:7001.*is set in \.env:2' 'a Makefile with .env' \
    rehearse -- make migrate
unlike "$out$err" secret '... whose password stays secret'
rm .env

fails 2 '<EACCES EACCES EACCES EACCES ENOTSUP ENOSYS>' 'each way fails, and so does the rehearsal' \
    rehearse -- "${connects[@]}" tcp:7001 mapped:7001 threads:7001 \
    "unix:$PGHOST/.s.PGSQL.7001" fastopen:7001 uring

# Nothing listens on these, so only the lists can tell what they are meant to be.
echo 'localhost:7005:*:u:secret' >passwords
printf '[shop]\nhost=localhost\nport=7006\n' >services
known=(env OTHER=postgres://localhost:7003 DB_PORT=7004 PGPASSFILE=passwords PGSERVICEFILE=services
    pagefs rehearse -V "$m")
fails 2 '<(ECONNRESET ){6}EACCES ECONNREFUSED>' 'known servers, usual ports, and a daemon' \
    "${known[@]}" -- "${connects[@]}" postgres:{7003..7006} postgres:5432 postgres:6432 \
    "unix:$T/docker.sock" postgres:7002
like "$out" 'is set in DB_PORT' '... with the variable to change'
prints 2 'the server of DB_PORT' '... and --strict refuses them at once' \
    "${known[@]}" --strict -- "${connects[@]}" tcp:7004

spawn python3 -m http.server --bind 127.0.0.1 7002
wait_for 30 bash -c ': </dev/tcp/127.0.0.1/7002'
fails 0 '<ok ok>' 'other uses of the network work' rehearse -- "${connects[@]}" tcp:7002 udp:5432
fails 0 "7002, which --strict doesn't allow.*<EACCES ok>" '--strict stops them, but passes' \
    rehearse --strict -- "${connects[@]}" tcp:7002 own:7007
prints 2 'add --allow-connect 127.0.0.1:7002' '... unless nothing has reached the copy' \
    rehearse --strict -- python3 connects.py tcp:7002

mkfifo go
quietly rehearse -- sh -c '(read x <go; python3 connects.py tcp:7001) >late 2>&1 & psql -Xc select'
echo >go
wait_for 30 test -s late
is "$(<late)" '<ENOSYS>' 'a process that outlives pagefs connects to nothing'

without_seccomp() { # LeakSanitizer doesn't work under a tracer
    ASAN_OPTIONS=detect_leaks=0 strace -f -b execve -o /dev/null -e inject=seccomp:error=ENOSYS \
        pagefs rehearse -V "$m" "$@"
}
fails 125 "strict can't keep the command" 'without seccomp, --strict refuses' \
    without_seccomp --strict -- true
tells 0 'Nothing kept the command.*nothing will keep.*begins' '... and others warn first' \
    without_seccomp -- psql -Xc "select 'begins'"
production_is_untouched

fails 0 '<ok>' 'an allowed server is reached' \
    rehearse --strict --allow-connect localhost:7001 -- \
    sh -c "psql -X $url -c select && python3 connects.py threads:7001 && psql -Xc select"

quietly pagefs follow --pg-bindir "$PGBIN" "$url" "$T/follower" || bail 'no follower'
prints 2 "the server of the follower's source" "a follower's source is known" \
    pagefs rehearse -V "$T/follower" -- python3 connects.py tcp:7001
quietly pagefs follow --pause "$T/follower" && quietly pagefs umount "$T/follower"
done_testing
