#!/bin/bash
# tier: quick
# sanitizers: address
# A pageserver, and mounts elsewhere that have nothing but its address: they see what was written,
# write themselves, lose nothing with their directories, and wait while it is away.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq mandoc col
sums() { (cd "$1" && find . -type f ! -path './.pagefs*' -print0 | sort -z | xargs -0 md5sum); }

# ---- help, wrong usage ---------------------------------------------------------------------------

run pagefs-pageserver --help
like "$code $out" '^0 Usage: pagefs-pageserver VOLUME' '--help'
manual=$(mandoc -T ascii "$top/man/pagefs-pageserver.8" | col -b)
for option in --listen -o --verbose --help --version; do
    like "$out" "  .*$option" "... lists $option"
    like "$manual" "$option" "... $option is in the manual page"
done
run pagefs-pageserver --version
like "$code $out" '^0 pagefs-pageserver [0-9]' '--version'
fails 2 'one volume is needed' 'no volume' pagefs-pageserver --listen 127.0.0.1:0
fails 2 'one volume is needed' 'two volumes' pagefs-pageserver a b
fails 2 'unknown option x' 'an unknown -o' pagefs-pageserver a -o x
fails 2 "Try 'pagefs-pageserver --help'" 'an unknown option' pagefs-pageserver a --x
fails 1 'does not exist' 'a volume that is not there' pagefs-pageserver "$T/none"
mkvol "$T/alone"
for address in 127.0.0.1 127.0.0.1:x 127.0.0.1:99999 ''; do
    fails 2 'HOST:PORT|has no port' "--listen '$address'" \
        pagefs-pageserver "$T/alone" --listen "$address"
done
fails 1 'it needs certificates' 'other machines, without certificates' \
    pagefs-pageserver "$T/alone" --listen '*:0'

# ---- a mount that listens: its past, elsewhere ---------------------------------------------------

port=$(free_port)
ok 'a mount that listens' \
    mount_vol "$T/alone" "$T/here" -o "branch=main,listen=127.0.0.1:$port" || bail 'no mount'
cp -r "$top/man" "$T/here/" && sync "$T"/here/man/*
before=$(sums "$T/here")
ok '... has a snapshot' pagefs snapshot create before -V "$T/alone"
lsn=$(pagefs snapshot list -V "$T/alone" --json | jq -r '.snapshots[0].lsn')
rm -r "$T/here/man"
echo after >"$T/here/after"
ps_address=127.0.0.1:$port
for state in snapshot=before "branch=main,lsn=$lsn"; do
    ok "$state, elsewhere" elsewhere past "$state" || continue
    is "$(sums "$T/past")" "$before" '... has every byte'
    fails 1 'Read-only' '... is read-only' touch "$T/past/x"
    umount_vol "$T/past"
done
fails 32 "^mount.pagefs: pagefs:.*no branch or snapshot 'none'" \
    'a snapshot that is not there' elsewhere past snapshot=none
fails 1 'names no pageserver' 'a URL without an address' mount.pagefs pagefs:/// "$T/past"
fails 1 "is not a volume's UUID" 'a URL with a wrong volume' \
    mount.pagefs "pagefs://$ps_address/main" "$T/past"
umount_vol "$T/here"

# ---- a writer elsewhere --------------------------------------------------------------------------

ok 'safekeepers and a pageserver' served_up || bail 'nothing to test'
fails 1 'is in use by' 'a second pageserver of the volume' \
    pagefs-pageserver "$v" --listen 127.0.0.1:0 -o "$(sk_option)"
ok 'a mount elsewhere' elsewhere one branch=main || bail "$(tail -n5 "$T/one.log")"
cp -r "$top/man" "$T/one/"
head -c 3000000 /dev/urandom >"$T/one/random"
sync "$T"/one/man/* "$T/one/man" "$T/one/random" "$T/one"
before=$(sums "$T/one")
end_process KILL "$(served_pid one)"
umount_vol "$T/one"
rm -r "$T"/one.state.ro-*
ok 'it is killed, its directory deleted, and mounted again' elsewhere two branch=main ||
    bail "$(tail -n5 "$T/two.log")"
is "$(sums "$T/two")" "$before" '... every byte is there'
umount_vol "$T/two"
not_ok '... its directory goes with the mount' compgen -G "$T/two.state.ro-*"

# ---- who may come --------------------------------------------------------------------------------

pagefs cert volume "$certs" stranger 11111111-2222-3333-4444-555555555555 >"$T/.out"
fails 1 'certificate gives no access' 'a certificate for another volume' \
    mount.pagefs "pagefs://$ps_address" "$T/one" \
    -o "ca=$certs/ca.pem,cert=$certs/stranger.pem,key=$certs/stranger.key,local=$T/no"
fails 1 'does it want TLS' 'no certificate' \
    mount.pagefs "pagefs://$ps_address" "$T/one" -o "local=$T/no"
fails 1 'not a pageserver' 'a safekeeper in place of a pageserver' \
    mount.pagefs "pagefs://${sk_address[1]}" "$T/one" -o "$certificate,local=$T/no"
not_ok '... nothing is left of them' compgen -G "$T/no.ro-*"


pagefs cert pageserver -f "$certs" ps '*' "$ps_address" >"$T/.out"
ok 'a renewed certificate is noticed' wait_for 60 grep -q 'certificates reloaded' "$v.log"
ok '... and accepted' elsewhere two branch=main
umount_vol "$T/two"

silent=()
for i in $(seq 20); do
    exec {fd}<>"/dev/tcp/${ps_address/://}" && silent+=("$fd")
    head -c 5000 /dev/urandom >"/dev/tcp/${ps_address/://}"
done 2>"$T/.err"
ok 'among garbage and silence a mount is served' elsewhere two branch=main,nodiskcache
is "$(sums "$T/two")" "$before" '... every byte'
for fd in "${silent[@]}"; do exec {fd}>&-; done

# ---- the pageserver dies under a reader and a writer ---------------------------------------------

# Directly, past the kernel's cache: each read is a call.
read_on() {
    while cmp "$T/random" <(dd if="$T/two/random" bs=64k iflag=direct status=none); do
        echo read
    done
}
write_on() {
    local i=0
    while echo $((i += 1)) >>"$T/two/lines" && sync "$T/two/lines"; do echo "$i"; done
}
cp "$T/two/random" "$T/random"
spawn read_on
reader=$! reads=$T/spawn.$!.log
spawn write_on
writer=$! writes=$T/spawn.$!.log
more_lines() { test "$(wc -l <"$1")" -gt "$2"; }
goes_on() { wait_for 60 more_lines "$1" $(($(wc -l <"$1") + 2)); }
ok 'files are read and written' goes_on "$reads"
missed() { grep -c 'no pageserver answers' "$T/two.log"; }
says_missed() { test "$(missed)" = "$1"; }
has_found_it() { [[ $(grep 'pageserver answers' "$T/two.log" | tail -n1) != *'no pageserver'* ]]; }
for _ in 1 2; do
    wait_for 60 has_found_it # or it has nothing new to say
    said=$(missed)
    ps_kill
    ok 'the pageserver is killed: the mount says so' wait_for 60 says_missed $((said + 1))
    ok '... writes go on' goes_on "$writes"
    ok '... it is started again' ps_start
    ok '... reads go on' goes_on "$reads"
done
ok 'the reader had no error' alive "$reader" || diag "$(<"$reads")"
ok '... nor the writer' alive "$writer" || diag "$(<"$writes")"
end_process KILL "$reader" "$writer"
last=$(tail -n1 "$writes")

# ---- another mount hangs -------------------------------------------------------------------------

uuid=$(json_of .uuid pagefs status "$v" | tr -d '"')
ps_address=$ps_address/$uuid elsewhere later branch=main,ro || bail 'no mount by another URL'
kill -STOP "${daemon_of[$T/two]}"
wait_for 60 stands_still "${daemon_of[$T/two]}"
ok "a command doesn't ask the mounts of other URLs" timeout -s KILL 60 pagefs pg list -V "$T/later"
kill -CONT "${daemon_of[$T/two]}"
umount_vol "$T/later"

# ---- the end -------------------------------------------------------------------------------------

kill -TERM "$ps_pid"
ok 'SIGTERM ends the pageserver, under a mount' wait_for 60 ended "$ps_pid"
wait "$ps_pid"
is $? 0 '... with exit code 0'
like "$(tail -n1 "$v.log")" 'all of it is on' '... all is saved'
ok '... it is started again' ps_start
ok 'what was written is there' test "$(tail -n1 "$T/two/lines")" -ge "$last"
umount_vol "$T/two"
end_process TERM "$ps_pid"
ok 'the volume is clean' pagefs check "$v"

rm -r "$v"
mkdir "$v"
ok 'the directory of the pageserver is lost: it begins with an empty one' ps_start
ok '... a mount elsewhere' elsewhere two branch=main
rm "$T/two/lines"
is "$(sums "$T/two")" "$before" '... every byte is there'
umount_vol "$T/two"
done_testing
