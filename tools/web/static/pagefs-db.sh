#!/bin/sh
# A client of pagefs-gateway for any machine with a POSIX shell and curl.
set -u

usage() {
    cat <<'END'
Usage: pagefs-db.sh create NAME [--from POINT] [--expires WHEN] [--database NAME] [--role NAME]
       pagefs-db.sh url NAME [--database NAME] [--role NAME]
       pagefs-db.sh reset NAME [--to POINT]
       pagefs-db.sh diff NAME [--database NAME]
       pagefs-db.sh delete NAME
       pagefs-db.sh run [--from POINT] [--database NAME] [--role NAME] -- COMMAND [ARGUMENT...]

create and run also take --max-age SPAN, --set NAME=VALUE and --read-only.
These work like the commands of `pagefs db`; see pagefs-db(8). Set PAGEFS_URL, PAGEFS_TOKEN and,
unless the gateway's certificate is a public one, PAGEFS_CA: the file or the text of its ca.pem.
END
}

failed=1 misused=2
say() { printf 'pagefs-db: %s\n' "$*" >&2; }
die() { say "$@" && exit $failed; }
misuse() { say "$*; see --help" && exit $misused; }
random() { od -An -N"$1" -tx1 /dev/urandom | tr -d ' \n'; }

# add FIELD TEXT: to the request.
add() {
    case $2 in *[[:cntrl:]]*) misuse "the $1 has a control character" ;; esac
    fields="${fields:+$fields,}\"$1\":\"$(printf '%s\n' "$2" | sed 's/[\\"]/\\&/g')\""
}

# field NAME: a text in the answer, which is JSON on one line.
field() {
    LC_ALL=C awk -v key="\"$1\": ?\"" 'match($0, key) {
        text = substr($0, RSTART + RLENGTH)
        gsub(/\\\\/, "\001", text); gsub(/\\"/, "\002", text); sub(/".*/, "", text)
        gsub(/\\n/, "\n", text); gsub(/\\t/, "\t", text)
        printf "%s", text
    }' "$answer" | LC_ALL=C tr '\001\002' '\\"'
}

# post OPERATION: prints the status. Other users can read command lines, so the token isn't on one.
post() {
    set -- --url "${PAGEFS_URL%/}/v1/db.$1"
    test -z "$ca" || set -- "$@" --cacert "$ca"
    test -z "$direct" || set -- "$@" --noproxy '*'
    : >"$answer"
    curl -q -gsS -K "$tmp/token" --connect-timeout 30 -o "$answer" -w '%{http_code}' \
        -H 'Content-Type: application/json' -H "Idempotency-Key: $key" -d "{$fields}" "$@" \
        2>"$answer.error" </dev/null
}

# call OPERATION: tries again while the gateway is away, or asks for a pause.
call() {
    key=$(random 16) waited=0
    while :; do
        status=$(post "$1")
        case $?:$status:$(field code) in
        0:200:*) return ;;
        0:429:*) patience=120 ;;
        0:*:EUNKNOWN) patience=120 key=$(random 16) ;; # the gateway was killed during a reset
        0:*:ECANCELED | 0:50[234]: | [67]:* | 1[68]:* | 28:* | 35:* | 5[256]:*) patience=15 ;;
        60:*) say "the certificate isn't trusted: set PAGEFS_CA to the gateway's tls/ca.pem" &&
            return 1 ;;
        *) patience=0 ;;
        esac
        test $((waited += 1)) -le "$patience" || break
        sleep 1
    done
    why=$(field text && cat "$answer.error")
    say "${why:-$PAGEFS_URL answers with HTTP status $status: is it a gateway?}"
    return 1
}

read_environment() {
    direct='' ca=${PAGEFS_CA-}
    case ${PAGEFS_URL-} in
    '') die 'which gateway? Set PAGEFS_URL, as in https://db.example.org/shop' ;;
    *[@[:space:]]*) die 'PAGEFS_URL must look like https://HOST[:PORT]/VOLUME' ;;
    esac
    case ${PAGEFS_URL#*://}/ in localhost[:/]* | 127.0.0.1[:/]* | '[::1]'[:/]*) direct=yes ;; esac
    case $direct:$PAGEFS_URL in
    :https://* | yes:https://* | yes:http://*) ;;
    *) die 'PAGEFS_URL would show your token to the network: use https://' ;;
    esac
    token=$(printf %s "${PAGEFS_TOKEN-}" | tr -d ' \r\n')
    case $token in '' | *[!A-Za-z0-9_]*) die "PAGEFS_TOKEN isn't set, or holds no token" ;; esac
    tmp=$(mktemp -d) || exit $failed
    answer=$tmp/answer
    trap 'rm -rf "$tmp"' EXIT
    trap 'exit 129' HUP
    trap 'exit 130' INT
    trap 'exit 143' TERM
    printf 'header = "Authorization: Bearer %s"\n' "$token" >"$tmp/token"
    case $ca in
    *'-----BEGIN '*) printf '%s\n' "$ca" >"$tmp/ca.pem" && ca=$tmp/ca.pem ;;
    [!/]*) ca=$PWD/$ca ;;
    esac
}

read_url() {
    url=$(field url)
    case $url in *[[:cntrl:]]*) ;; postgresql://*) return ;; esac
    die "the gateway's answer has no URL"
}

percent_decoded() {
    while test "${1#*%}" != "$1"; do
        set -- "${1#*%}" "${1%%\%*}"
        printf '%s%b' "$2" "\\0$(printf %o "0x${1%"${1#??}"}")"
        set -- "${1#??}"
    done
    printf %s "$1"
}

# The URL is postgresql://USER:PASSWORD@HOST:PORT/DATABASE?sslmode=MODE.
export_url() {
    login=${url#*//} place=${url#*@}
    login=${login%%@*} address=${place%%/*} place=${place#*/}
    PGUSER=$(percent_decoded "${login%:*}") PGPASSWORD=$(percent_decoded "${login#*:}")
    PGHOST=$(printf %s "${address%:*}" | tr -d '][') PGDATABASE=$(percent_decoded "${place%\?*}")
    export DATABASE_URL="$url" PAGEFS_DB="$name" PGUSER PGPASSWORD PGHOST PGDATABASE
    export PGPORT="${address##*:}" PGSSLMODE="${url##*sslmode=}"
    unset PGHOSTADDR PGSERVICE
    test -n "$ca" || return 0
    { cat "$ca" && echo && cat "${NODE_EXTRA_CA_CERTS:-/dev/null}"; } >"$tmp/node.pem"
    export PGSSLROOTCERT="${PGSSLROOTCERT:-$ca}" NODE_EXTRA_CA_CERTS="$tmp/node.pem"
}

# The database expires if this script is killed.
renew() {
    answer=$tmp/renewal seconds=0
    trap 'exit' TERM # lets a request end first, which could otherwise follow the delete
    while kill -0 $$; do
        sleep 1 &
        wait $!
        test $(((seconds += 1) % 180)) != 0 || call create
    done
}

delete_own() {
    fields='' && add name "$name"
    call delete || say "database $name stays until it expires"
}

# The command runs in the background, since a shell handles no signal while one is in the
# foreground. There it ignores INT, so it gets TERM for that.
run() {
    add ttl_ns 15min
    trap 'delete_own; exit $failed' HUP INT TERM
    call create || exit $failed
    read_url && export_url
    renew >/dev/null 2>&1 &
    renewer=$!
    trap 'signalled=yes; kill -TERM $!' HUP INT TERM
    { (exec "$@") <&9 9<&- & } 9<&0
    child=$! signalled=yes
    while test -n "$signalled"; do
        signalled=''
        wait $child
        code=$?
    done
    kill $renewer 2>/dev/null
    wait $renewer 2>/dev/null
    delete_own
    exit "$code"
}

verb=${1-} name='' fields='' settings=''
case $verb in
create) allowed='from expires database role max-age set read-only' ;;
url) allowed='database role' ;;
reset) allowed=to ;;
diff) allowed=database ;;
delete) allowed='' ;;
run)
    allowed='from database role max-age set read-only'
    name=run/$(random 6) failed=125 misused=125
    ;;
-h | --help) usage && exit ;;
*) usage >&2 && exit 2 ;;
esac
shift
while test $# -gt 0; do
    case $1 in
    -h | --help) usage && exit ;;
    --) shift && break ;;
    --*=*) option=$1 && shift && set -- "${option%%=*}" "${option#*=}" "$@" ;;
    -*)
        case " $allowed " in *" ${1#--} "*) ;; *) misuse "$verb has no option $1" ;; esac
        if test "$1" = --read-only; then
            fields="${fields:+$fields,}\"read_only\":true" && shift
            continue
        fi
        test $# -gt 1 || misuse "$1 needs a value"
        case $1:$2 in
        --expires:never | --expires:*[-:]*) add expires_ns "$2" ;;
        --set:*[!a-zA-Z0-9_.=]*) misuse '--set needs NAME=VALUE' ;;
        --set:*=*) settings="${settings:+$settings,}\"${2%%=*}\":\"${2#*=}\"" ;;
        --set:*) misuse '--set needs NAME=VALUE' ;;
        --max-age:*) add max_age_ns "$2" ;;
        --expires:*) add ttl_ns "$2" ;;
        *) add "${1#--}" "$2" ;;
        esac
        shift 2
        ;;
    *)
        test -z "$name" || break
        name=$1 && shift
        ;;
    esac
done
test -n "$name" || test $# = 0 || { name=$1 && shift; }
case $verb:$#:$name in
run:0:*) misuse 'the command is missing' ;;
run:* | "$verb":0:?*) add name "$name" ;;
*) misuse 'give the name of one database' ;;
esac
test -z "$settings" || fields="$fields,\"settings\":{$settings}"

read_environment
test "$verb" != run || run "$@"
call "$verb" || exit 1
test -z "$(field warning)" || say "warning: $(field warning)"
case $verb in
create | url) read_url && printf '%s\n' "$url" ;;
reset) printf 'Reset database %s. Its URL is the same as before.\n' "$name" ;;
diff) field text ;;
delete)
    if grep -q '"deleted":true' "$answer"; then said='Deleted'; else said='There is no'; fi
    printf '%s database %s.\n' "$said" "$name"
    ;;
esac
