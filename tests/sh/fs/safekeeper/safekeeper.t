#!/bin/bash
# tier: full
# sanitizers: yes
# pagefs-safekeeper by its command line: options, what comes to its ports that should not, metrics,
# signals, kill -9.
. "$(dirname "$0")/../../lib.sh"
need jq python3 curl
load=${PAGEFS_TEST_TOOLS:?is set by the Makefile}/skload
volume=11111111-2222-3333-4444-555555555555
start_under=()
cd "$T" || exit

# ---- helpers -------------------------------------------------------------------------------------

# start NAME OPTION…: sets $pid, $address and $metrics; its log is NAME.log
start() {
    local name=$1 before
    shift
    touch "$name.log"
    before=$(wc -l <"$name.log")
    "${start_under[@]}" pagefs-safekeeper "$@" </dev/null 2>>"$name.log" &
    pid=$!
    adopt "$pid"
    wait_for 60 listens "$name" "$before" || { diag "$(tail -n5 "$name.log")" && return 1; }
    address=$(tail -n "+$((before + 1))" "$name.log" | sed -n 's/.*listens at \([^ ",]*\).*/\1/p')
    metrics=$(tail -n "+$((before + 1))" "$name.log" | sed -n 's/.*metrics at \([^ ",]*\).*/\1/p')
}
listens() { tail -n "+$(($2 + 1))" "$1.log" | grep -q 'listens at'; }

# stop: by SIGTERM; its exit code is in $code.
stop() {
    kill -TERM "$pid" && wait "$pid"
    code=$?
}

# refuses CODE REGEX NAME OPTION…: a safekeeper doesn't start with these.
refuses() { fails "$1" "$2" "$3" timeout 60 pagefs-safekeeper "${@:4}"; }

# metric NAME: its value
metric() {
    curl -sS --max-time 10 "http://$metrics/metrics" |
        awk -v name="pagefs_safekeeper_$1" '$1 == name { print $2 }'
}
at_least() { test "$(metric "$1" | cut -d. -f1)" -ge "$2"; }
idle() { test "$(metric connections)" -le 1; } # but the silent one
health() { curl -sS --max-time 10 -o /dev/null -w '%{http_code}' "http://$metrics/health"; }
rss() { awk '/^VmRSS/ { print $2 }' "/proc/$1/status"; }

# ---- options -------------------------------------------------------------------------------------

run pagefs-safekeeper --help
like "$code $out" '^0 Usage: pagefs-safekeeper' '--help'
while read -r option; do
    ok "$option is in the manual page" grep -qE "Fl (-?${option#--}|.*, -${option#--})( |$)" \
        "$top/man/pagefs-safekeeper.8"
done < <(grep -oE -- '--[a-z-]+' <<<"$out" | sort -u)
run pagefs-safekeeper --version
like "$code $out" '^0 pagefs-safekeeper [0-9]' '--version'
refuses 2 'the data directory is missing' 'no option'
refuses 2 "Try 'pagefs-safekeeper --help'" 'an unknown option' --data-dir d --frob
refuses 2 "'x'.*no operands" 'an operand' --data-dir d x
refuses 2 "requires an argument" 'an option without its value' --data-dir
for id in 0 -1 x 1x '' 99999999999999999999; do
    refuses 2 "id: '$id' is not a number" "--id '$id'" --data-dir d "--id=$id"
done
for size in x 1Q 10GG -1 '' 99999999999G; do
    refuses 2 "quota: '$size'" "--quota '$size'" --data-dir d --id 1 --quota "$size"
done
refuses 2 'give this safekeeper a number' 'an empty directory without --id' --data-dir d
refuses 2 'without TLS' 'everywhere without TLS' --data-dir d --id 1 --listen '*:0'
refuses 2 'TLS needs all of' 'half of TLS' --data-dir d --id 1 --ca x
refuses 1 'x.pem: No such' 'no such certificate' --data-dir d --id 1 --ca x.pem --cert x.pem \
    --key x.pem
refuses 2 "'nonsense'" 'no address' --data-dir d --id 1 --listen nonsense
refuses 1 'none/d: No such' 'no parent directory' --data-dir none/d --id 1
refuses 2 "'no' is not NAME = VALUE" 'a config that is none' --config <(echo no)
refuses 2 "line 2.*there is no option 'frob'" 'an unknown option in it' \
    --config <(printf '\nfrob = 1')
refuses 2 "line 1.*trim.*neither yes nor no" 'a wrong switch in it' --config <(echo trim=perhaps)
refuses 2 'none.conf: No such' 'no such config' --config none.conf
refuses 2 "there is no option 'config'" 'a config in a config' --config <(echo config=x)

# ---- precedence ----------------------------------------------------------------------------------

a=$(free_ports 3) b=$((a + 1)) c=$((a + 2))
cat >sk.conf <<END
# of a test
data-dir = $T/prec
id = 7
  listen=127.0.0.1:$a
trim = yes
END
ok 'starts by a file' start prec --config sk.conf
is "$address" "127.0.0.1:$a" '... which says where it listens'
stop
is "$code" 0 '... and ends by SIGTERM'
export PAGEFS_SAFEKEEPER_LISTEN=127.0.0.1:$b PAGEFS_SAFEKEEPER_CONFIG=sk.conf
ok 'the environment' start prec
is "$address" "127.0.0.1:$b" '... has precedence over it'
stop
ok 'the command line' start prec --listen "127.0.0.1:$c"
is "$address" "127.0.0.1:$c" '... over both'
stop
unset PAGEFS_SAFEKEEPER_LISTEN PAGEFS_SAFEKEEPER_CONFIG
# The same settings as people, editors and other programs write them, and a directory that the first
# released version made of one.
printf '\xEF\xBB\xBF' >sk.conf
printf '%s\r\n' "Data_Dir = \"$T/prec\" # here" " listen = 127.0.0.1:$a ; there" \
    'Trim = On' >>sk.conf
ok 'a file with a byte-order mark, CRLF, quotes and comments' start prec --config sk.conf
is "$address" "127.0.0.1:$a" '... means the same'
stop
mkdir -p 'old # note' && cp prec/identity 'old # note'/
echo 'data-dir = old # note' >sk.conf
ok 'a directory with a comment in its name' start prec --config sk.conf --listen 127.0.0.1:0
stop
ok '... stays in use if it is there' test ! -e old
ok '... which is said' grep -q 'earlier version has kept the data in \[old # note\]' prec.log
refuses 2 "line 2.*quote.*isn't closed" 'an open quote' --config <(printf '\ndata-dir = "x y')
refuses 2 "line 1.*must be a complete path" 'a path for a shell' --config <(echo 'data-dir = ~/x')
refuses 2 "line 1: quota: '50' has no unit" 'a quota of 50 bytes' --config <(echo 'quota = 50')

like "$(jq -c .id <<<"$(cut -d' ' -f2- prec/identity)")" 7 'the identity has the number'
refuses 2 'to safekeeper 7, not 8' 'another number is refused' --data-dir prec --id 8

python3 - "$T/notify" prec <<'END' || fail 'systemd is told, and streams are opened'
import os, socket, subprocess, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.bind(sys.argv[1])
s.settimeout(60)
p = subprocess.Popen(["bash", "-c", 'exec "$@" <&- >&- 2>&-', "_", "pagefs-safekeeper",
                      "--data-dir", sys.argv[2], "--listen", "127.0.0.1:0"],
                     env={**os.environ, "NOTIFY_SOCKET": sys.argv[1]})
try:
    assert s.recv(100) == b"READY=1"
    for stream in range(3):  # were closed; its files must not take their place
        assert os.readlink(f"/proc/{p.pid}/fd/{stream}") == "/dev/null"
    p.terminate()
    assert s.recv(100) == b"STOPPING=1"
finally:
    p.terminate()
    code = p.wait(60)
sys.exit(code)
END
pass 'systemd is told when it is ready, and that it ends'
for i in 1 2 3 4 5; do
    ok 'it starts' start prec --data-dir prec --listen 127.0.0.1:0
    while alive "$pid"; do kill -TERM "$pid" 2>/dev/null; done
    wait "$pid"
    is "$?" 0 "told to end again and again it ends well ($i)"
done

# ---- without certificates: who may come ----------------------------------------------------------

mkdir for-all && cp "$PAGEFS_TEST_TOOLS/skreport" for-all && chmod 755 . for-all
as_him() { setpriv --reuid=65534 --regid=65534 --clear-groups "$@"; }
report() { "$@" for-all/skreport "$address"; }
start prec --data-dir prec --listen 127.0.0.1:0
ok 'without certificates root is served' report env
run report as_him
like "$code $err" '^1 .*refuses: without certificates it serves only root and' \
    '... another user is not'
stop
# Its mount namespace has no /proc/net, where the kernel says whose a connection is.
start_under=(unshare -m sh -c 'mount -t proc -o subset=pid proc /proc && exec "$@"' -)
start prec --data-dir prec --listen 127.0.0.1:0
start_under=()
fails 1 'refuses' "... nor anybody, if the user can't be told" report as_him
ok '... as the log says' grep -q 'its user is unknown' prec.log
stop
start prec --data-dir prec --listen 127.0.0.1:0 --insecure
ok '... but with --insecure' report as_him
stop
install -d -o 65534 his
run as_him timeout 60 pagefs-safekeeper --version
if test "$code" = 0; then
    setpriv --reuid=65534 --regid=65534 --clear-groups \
        pagefs-safekeeper --id 9 --data-dir his/sk --listen "127.0.0.1:$a" 2>>his.log &
    pid=$!
    adopt "$pid"
    ok 'one that runs as another user' wait_for 60 listens his 0
    address=127.0.0.1:$a
    ok '... serves that user' report as_him
    ok '... and root' report env
    stop
fi

# ---- one process a directory, no lost identity ---------------------------------------------------

for step in identity-written identity-renamed; do
    PAGEFS_FAILPOINT=$step pagefs-safekeeper --id 1 --data-dir one 2>/dev/null
    is "$?" 137 "killed at $step"
done
# Ports that it comes back to are none of those that any client may get meanwhile.
own_ports=(--listen "127.0.0.1:$b" --metrics "127.0.0.1:$c")
ok 'starts' start one --id 1 --data-dir one "${own_ports[@]}"
refuses 1 "in use by another safekeeper .process $pid" 'a second process on its directory' \
    --data-dir one --listen 127.0.0.1:0
refuses 1 'in use' 'a second one on its port' --id 2 --data-dir two --listen "$address"
refuses 1 'in use' 'a second one on its metrics' --data-dir two --listen 127.0.0.1:0 \
    --metrics "$metrics"
healthy() { test "$(health)" = 200; }
ok 'it is healthy' wait_for 60 healthy # from the first turn of its loop on
is "$(metric connections)" 0 'and has no connections'
manual=$(sed -n '/^\.Ss Metrics/,/^\.Sh/s/^\.It //p' "$top/man/pagefs-safekeeper.8")
told=$(curl -s "http://$metrics/metrics" | sed -n 's/^# TYPE pagefs_safekeeper_\(.*\) .*/\1/p')
is "$(sort <<<"$told")" "$(grep -o '[a-z_]*' <<<"$manual" | sort)" \
    'the manual has each metric, and no other'
is "$(curl -s -o /dev/null -w '%{http_code}' "http://$metrics/nothing")" 404 'no other page'
is "$(curl -s -o /dev/null -w '%{http_code}' -d x "http://$metrics/metrics")" 405 'no POST'

# ---- a writer, kill -9, SIGTERM ------------------------------------------------------------------

last_acked() { tail -n1 "$T/acked"; }
acks_more() { test "$(wc -l <"$T/acked")" -gt "$1"; }
goes_on() { wait_for 60 acks_more $(($(wc -l <"$T/acked") + 20)); }

"$load" write - $volume 5 "$address" >acked 2>load.log &
writer=$!
adopt "$writer"
ok 'a writer is served' goes_on || diag "$(<load.log)"
for i in 1 2 3; do
    end_process KILL "$pid"
    ok "killed, it starts again ($i)" start one --data-dir one --listen "$address" \
        --metrics "$metrics"
    ok '... and the writer goes on' goes_on || diag "$(<load.log)"
done
branch=100
for step in control-written control-renamed safekeeper-sync safekeeper-sync:7 safekeeper-made; do
    stop
    export PAGEFS_FAILPOINT=$step
    ok "to be killed at $step" start one --data-dir one --listen "$address" --metrics "$metrics"
    unset PAGEFS_FAILPOINT
    # Another branch is made meanwhile. Not under timeout(1): its SIGCONT can hang the leak check.
    branch=$((branch + 1))
    "$load" write - $volume "$branch" "$address" >/dev/null 2>&1 &
    second=$!
    adopt "$second"
    ok '... it was' wait_for 60 ended "$pid"
    end_process TERM "$second"
    ok '... starts again' start one --data-dir one --listen "$address" --metrics "$metrics"
    ok '... and the writer goes on' goes_on || diag "$(<load.log)"
done
stop
is "$code" 0 'SIGTERM ends it, in the midst of writes'
like "$(tail -n1 one.log)" 'all that was received is on disk' '... and it says so'
ok '... it starts again' start one --data-dir one --listen "$address" --metrics "$metrics"
ok '... and the writer goes on' goes_on || diag "$(<load.log)"
kill -STOP "$pid"
unhealthy() { test "$(curl -s -o /dev/null -w '%{http_code}' "http://$metrics/health")" != 200; }
ok 'stopped, it does not answer' bash -c "! curl -s --max-time 1 http://$metrics/health"
kill -CONT "$pid"
ok '... and does when it goes on' wait_for 60 at_least connections 1
ok '... healthy' wait_for 60 healthy
end_process TERM "$writer"
ok 'all that was acknowledged is there' "$load" check - $volume 5 "$(last_acked)" "$address"
ok 'syncs are counted' wait_for 60 at_least sync_seconds_count 1
ok 'and appends' wait_for 60 at_least append_bytes_total 1000
like "$(metric "flush_lsn{volume=\"$volume\",branch=\"5\"}")" '^[1-9]' 'and where the branch is'
like "$(pagefs journal dump --help 2>&1)" 'journal' 'there is a dump'
identity=$(<one/identity)
stop
rm one/identity
refuses 1 "file 'identity' is missing.*safekeeper replace" \
    'journals without an identity' --data-dir one --id 1
echo "${identity/1/2}" >one/identity
refuses 1 'identity: .*(damaged|mismatch)' 'a damaged identity' --data-dir one --id 1

# ---- what comes to its ports ---------------------------------------------------------------------

ok 'certificates' pagefs cert cluster certs 127.0.0.1
ok '... of another CA' pagefs cert cluster others 127.0.0.1
ok '... of another volume' pagefs cert volume certs another 99999999-2222-3333-4444-555555555555
ok 'one without TLS' start plain --id 1 --data-dir plain --listen 127.0.0.1:0 --metrics 127.0.0.1:0
plain_pid=$pid plain=$address plain_metrics=$metrics
ok 'one with' start tls --id 2 --data-dir tls --listen 127.0.0.1:0 --metrics 127.0.0.1:0 \
    --ca certs/ca.pem --cert certs/safekeeper-1.pem --key certs/safekeeper-1.key
tls_pid=$pid tls=$address tls_metrics=$metrics

cat >attack.py <<'END'
"""attack.py ROUNDS PORT TLS-PORT METRICS-PORT...: everything that should not come there; without
metrics ports only wrong certificates. Each
connection has to be ended by the other side. What is wrong in a greeting or a message is made of
those of the golden files."""
import random, socket, ssl, sys

rounds, plain, tls = int(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3])
http = [int(p) for p in sys.argv[4:]]
greetings = open("greetings.bin", "rb").read()
writer, safekeeper, tool = (greetings[i * 64:i * 64 + 64] for i in range(3))
wire = open("wire.bin", "rb").read()
hello = wire[:80 + int.from_bytes(wire[18:20], "little")]
rng = random.Random(1)


def changed(data, at, value):
    return data[:at] + bytes([value]) + data[at + 1:]


def attacks():
    yield b""
    yield rng.randbytes(rng.randrange(1, 200000))
    yield b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"
    yield writer[:rng.randrange(1, 64)]
    yield changed(writer, 16, 99)  # version
    yield changed(writer, 0, writer[0] ^ 1)  # checksum
    yield changed(writer, 17, 9)  # role
    yield writer + hello  # of another volume
    yield writer + rng.randbytes(5000)
    yield writer + changed(hello, 23, 0xff)  # oversized data
    yield writer + changed(hello, 19, 0xff)  # oversized body
    yield writer + changed(hello, 16, 9)  # version of the message
    yield writer + changed(hello, 17, 99)  # type
    yield writer + hello[:rng.randrange(1, len(hello))]
    yield tool + hello
    yield safekeeper + changed(hello, 70, 1)


def attack(port, data, context=None):
    s = socket.create_connection(("127.0.0.1", port), timeout=60)
    try:
        if context:
            s = context.wrap_socket(s)
        s.sendall(data)
        s.shutdown(socket.SHUT_WR)
        while s.recv(65536):
            pass
    except TimeoutError:
        raise  # it should have ended
    except OSError:
        pass
    finally:
        s.close()


def context(ca, name):
    c = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    c.check_hostname = False
    c.load_verify_locations(f"{ca}/ca.pem")
    if name:
        c.load_cert_chain(f"{name}.pem", f"{name}.key")
    return c


good = context("certs", "certs/volumes")
bad = [context("certs", name) for name in (None, "others/volumes", "certs/another")]
old = context("certs", "certs/volumes")
old.maximum_version = ssl.TLSVersion.TLSv1_2
for _ in range(rounds):
    for data in attacks() if http else ():
        attack(plain, data)
        attack(tls, data)
        attack(tls, data, good)
        for port in http:
            attack(port, data)
    for c in bad + [old]:
        attack(tls, writer, c)
    attack(tls, safekeeper, good)
    for port in http:
        attack(port, b"GET /metrics HTTP/1.1\r\n" + b"X: " + b"y" * 300000 + b"\r\n\r\n")
END
cp "$top/tests/unit/golden/conn_greeting_v1.bin" greetings.bin
cp "$top/tests/unit/golden/consensus_wire_v1.bin" wire.bin
attack() {
    timeout 300 python3 attack.py "$1" "${plain##*:}" "${tls##*:}" "${plain_metrics##*:}" \
        "${tls_metrics##*:}"
}

# One that says nothing: it is ended after ten seconds, while the others come.
python3 - "${plain##*:}" <<'END' &
import socket, sys, time
begin = time.monotonic()
s = socket.create_connection(("127.0.0.1", int(sys.argv[1])), timeout=60)
s.sendall(b"half a greeting")
sys.exit(0 if s.recv(1) == b"" and time.monotonic() - begin > 5 else 1)
END
silent=$!
adopt "$silent"

rounds=20
test -z "${SAN-}" || rounds=2
ok 'garbage, half and oversized messages, wrong versions and certificates' attack 3
plain_rss=$(rss "$plain_pid") tls_rss=$(rss "$tls_pid")
ok '... again and again' attack $rounds
if test -z "${SAN-}"; then
    ok "memory is flat: $plain_rss, now $(rss "$plain_pid") KiB" \
        test "$(rss "$plain_pid")" -lt $((plain_rss + 4096))
    ok "memory is flat with TLS: $tls_rss, now $(rss "$tls_pid") KiB" \
        test "$(rss "$tls_pid")" -lt $((tls_rss + 4096))
fi
said() { grep -q "$2" "$1.log"; }
for what in "didn't send a pagefs greeting" 'speaks protocol version 99' \
    'has closed the connection before it greeted' 'a volume other than the one in its greeting' \
    'greeting was damaged'; do
    ok "said: $what" said plain "$what"
done
# So many in one second, however slow the machine is: they wait at the door, and come in together.
crowd() {
    python3 - "${plain##*:}" <<'END' && said plain "aren't logged"
import socket, sys
crowd = [socket.create_connection(("127.0.0.1", int(sys.argv[1]))) for _ in range(60)]
for s in crowd:
    s.sendall(b"x" * 64)
for s in crowd:
    s.close()
END
}
ok 'not each of them was logged' wait_for 60 crowd
# Now there is room for these in the log.
certs_said() {
    python3 attack.py 1 "${plain##*:}" "${tls##*:}" && said tls "$1"
}
for what in 'gives no access to volume' 'not signed by our CA' 'has shown no certificate' \
    'it says it is a safekeeper' 'version'; do
    ok "said with TLS: $what" wait_for 60 certs_said "$what"
done
ok 'the log is short' test "$(wc -l <plain.log)" -lt 2000
outputs 'no branch came of it' '' find plain/volumes tls/volumes -mindepth 1
for metrics in "$plain_metrics" "$tls_metrics"; do
    is "$(health)" 200 'still healthy'
    ok 'it has counted them' wait_for 60 at_least refused_connections_total $((rounds * 6))
    ok 'and has no connection left' wait_for 60 idle
done
ok 'who says nothing is ended' wait "$silent"

: >acked # here: the background shell may be late
"$load" write certs $volume 1 "$tls" >acked 2>load.log &
writer=$!
adopt "$writer"
ok 'a good writer is served' goes_on || diag "$(<load.log)"
ok '... while others come' attack 1
ok '... and goes on' goes_on || diag "$(<load.log)"
end_process TERM "$writer"
ok 'and has what it wrote' "$load" check certs $volume 1 "$(last_acked)" "$tls"
# By SIGKILL: any other signal can hang a search for leaks at the program's end.
run timeout -s KILL 3 "$load" check - $volume 1 0/0 "$tls"
is "$code" 137 'without a certificate it asks in vain'

# ---- certificates are renewed --------------------------------------------------------------------

pid=$tls_pid
cp certs/safekeeper-1.key good.key
echo nonsense >certs/safekeeper-1.key
ok 'a wrong key is noticed' wait_for 60 said tls \
    "can't reload the certificates, keeping the old ones"
ok '... changes nothing' "$load" check certs $volume 1 0/0 "$tls"
cp good.key certs/safekeeper-1.key
ok 'a renewed certificate' pagefs cert safekeeper -f certs safekeeper-1 127.0.0.1
ok '... is noticed' wait_for 60 said tls 'certificates reloaded'
reloads() { grep -c 'certificates reloaded' tls.log; }
more_reloads() { test "$(reloads)" -gt "$before"; }
before=$(reloads)
kill -HUP "$pid"
ok 'SIGHUP reloads them even so' wait_for 60 more_reloads
ok '... and it is served' "$load" check certs $volume 1 0/0 "$tls"
stop
is "$code" 0 'ends by SIGTERM'
kill -INT "$plain_pid" && wait "$plain_pid"
is "$?" 0 'ends by SIGINT'

# ---- quota ---------------------------------------------------------------------------------------

ok 'with a quota' start quota --id 1 --data-dir quota "${own_ports[@]}" --quota 256K
: >acked
"$load" write - $volume 1 "$address" >acked 2>load.log &
writer=$!
adopt "$writer"
ok 'appends beyond it are refused' wait_for 60 at_least 'dropped_total{reason="quota"}' 2
ok '... which is said' said quota 'quota of 262144 bytes of journal is used up'
ok '... and shown' at_least "volume_over_quota{volume=\"$volume\"}" 1
ok '... once' test "$(grep -c 'is used up' quota.log)" = 1
ok '... and it is not exceeded' test "$(metric "volume_bytes{volume=\"$volume\"}")" -le 262144
stop
ok 'with more' start quota --data-dir quota --listen "$address" --metrics "$metrics"
ok '... the writer goes on' goes_on || diag "$(<load.log)"
end_process TERM "$writer"
stop

done_testing
