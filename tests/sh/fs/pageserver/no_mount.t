#!/bin/bash
# tier: full
# Commands with -V pagefs://…, on a machine that has mounted nothing: against the pageserver that
# has the volume and one that stands by, with certificates from options or the environment.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq curl

several_up a b || bail 'no volume, or no safekeepers'
several_start a
wait_for 60 serves a 0 || bail "$(<"$T/a.log")"
several_start b
wait_for 60 stands_by b 0 && wait_for 60 accepts "${address[b]}" || bail "$(<"$T/b.log")"
owner=pagefs://${address[a]} standby=pagefs://${address[b]} dead=127.0.0.1:$(free_port)

# The only writer stands for another machine: few commands name the volume as it does.
elsewhere m branch=main || bail 'no mount'
write() { echo "$1" >"$T/m/file" && sync "$T/m/file"; }
write old

# ---- certificates --------------------------------------------------------------------------------

as() { pagefs "${@:2}" --ca "$certs/ca.pem" --cert "$certs/$1.pem" --key "$certs/$1.key"; }
fails 1 'no certificate was given.*--cert' 'without a certificate' pagefs branch list -V "$owner"
fails 1 'go together' '... or with a part' pagefs branch list -V "$owner" --ca "$certs/ca.pem"
pagefs cert init "$T/foreign" >"$T/.out" && pagefs cert volume "$T/foreign" x '*' >"$T/.out"
fails 1 'pagefs cert show' '... or a foreign one' as ../foreign/x branch list -V "$owner"
fails 1 "no pageserver .*$dead" 'a dead address' as writer branch list -V "pagefs://$dead"
fails 1 'not a pageserver$' "... or a safekeeper's" \
    as writer branch list -V "pagefs://${sk_address[1]}"

pagefs cert volume "$certs" reader '*' --role reader >"$T/.out"
prints 0 'main' 'a reader lists' as reader branch list -V "$owner"
prints 0 '^old$' '... and reads' as reader cat main:file -V "$owner"
fails 1 'role writer' '... but changes nothing' as reader snapshot create mine -V "$owner"
fails 1 'role owner' '... nor backs up' as reader backup create "$owner" "file://$T/stolen"
mounted=pagefs://$ps_address
prints 0 'main' 'a mount answers for its address' pagefs branch list -V "$mounted"
fails 1 'role writer' '... unless a certificate is named' as reader snapshot create x -V "$mounted"

# ---- all commands, by way of the standby ---------------------------------------------------------

export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key
export PAGEFS_VOLUME=$standby
prints 0 'Created snapshot first of main' 'a standby names the owner' pagefs snapshot create first
write new
mkdir "$T/backup"
while IFS='|' read -r line expected; do
    read -ra words <<<"$line"
    prints 0 "$expected" "$line" pagefs "${words[@]}"
done <<END
cat main:file|^new$
cat first:file|^old$
ls -l main|root .* file
diff first main|changed .* file
branch create dev --from first|Created branch dev from main
branch reset dev --discard|the head of main
cat dev:file|^new$
branch list -V pagefs://$dead,${address[b]},${address[a]}|dev
log|snapshot first
tree|first .snapshot
branch delete dev|Deleted
retention --time 2d|keeps 2d
settings|keep_time
gc --dry-run|would be reclaimed
allow|nothing is granted
cluster status|pageserver ${address[a]} +has the volume
safekeeper list|online
status|served by +process ${pid[a]}
top|serves .* calls/s
warm|on the pageserver
check|clean: 2 inodes
backup create $standby file://$T/backup|Backed up
sizes --branch main|LOGICAL.*main
END
is "$(pagefs sizes --json | jq -c '[.branches[].name]')" '["main"]' 'a command made of its row'
prints 0 '--branch TEXT +only this branch' '... has help' pagefs sizes --help

at=127.0.0.1:$(free_port)
PAGEFS_WEB_TOKEN=0123456789abcdef spawn pagefs web --listen "$at"
api() { curl -s --noproxy '*' -H 'Authorization: Bearer 0123456789abcdef' -d "${@:2}" "$at/v1/$1"; }
wait_for 60 accepts "$at"
prints 0 '"name": ?"web"' 'the web page' api branch.create '{"name": "web", "from": "main"}'
prints 0 'file' '... lists files' api ls '{"path": "web:/"}'
said=$(api branch.reset '{"name": "none", "to": "main"}')
like "$said" "pagefs branch reset: .*'none'" '... says why a reset fails'

# It gets as far as the files, by a mount of its own.
fails 1 'no .*(cluster|data directory)' 'export' pagefs export main "$T/exported"
is "$(pagefs branch list -H | cut -f1 | xargs)" 'main web' '... leaves no branch'

for line in restart 'journal dump' 'backup list'; do
    read -ra words <<<"$line"
    fails 1 'mount -t pagefs pagefs://' "$line is about this machine" pagefs "${words[@]}"
done
fails 1 "mount -t pagefs $standby /mnt/pagefs -o .*,key=$PAGEFS_KEY.* pagefs pg start -p 7 main" \
    'pg start says what to type' pagefs pg start main -p 7
fails 1 "cluster status -V $standby" 'pg stop says where to look' pagefs pg stop main
write last
prints 0 '^last$' 'the writer was not disturbed' pagefs cat main:file

# The mount's requests wait for this write, which can't be committed.
at=127.0.0.1:$(free_port)
PAGEFS_WEB_TOKEN=0123456789abcdef spawn pagefs web "$T/m" --listen "$at"
wait_for 60 accepts "$at"
kill -STOP "${sk_pid[@]}"
echo waits >"$T/m/other"
api branch.delete '{"name": "none"}' -m 1
prints 0 '"mounted":true' 'the page shows the status while a change waits' api status {} -m 60
spawn pagefs cat main:file
reader=$!
ok 'a command says what it waits for' \
    wait_for 60 grep -q 'waiting for the pageserver' "$T/spawn.$reader.log"
mkdir "$T/late"
spawn mount.pagefs "$owner" "$T/late" -o "$certificate,local=$T/late.state,ro,branch=main" \
    -o "log=$T/late.log"
mounter=$!
ok '... and so does a mount' \
    wait_for 60 grep -q 'waiting for the pageserver' "$T/spawn.$mounter.log"
kill -CONT "${sk_pid[@]}"
ok '... and both succeed afterwards' eval "wait $reader && wait $mounter"
umount "$T/late"
sync "$T/m/other" # or the unmount at the end would wait for it

# ---- a mount of the same address that doesn't answer ---------------------------------------------

daemon=$(served_pid m)
kill -STOP "$daemon" && wait_for 60 stands_still "$daemon"
prints 0 'main' 'a stopped mount is skipped' timeout 60 pagefs branch list -V "$mounted"
spawn env -u PAGEFS_CA -u PAGEFS_CERT -u PAGEFS_KEY pagefs branch list -V "$mounted"
ok '... or waited for, if only it has a certificate' \
    wait_for 60 grep -q "waiting for the mount on $T/m" "$T/spawn.$!.log"
end_process KILL "$daemon"
prints 0 'main' 'a dead mount is skipped' pagefs branch list -V "$mounted"
fails 1 'has ended.*-V pagefs:' "... and what it leaves isn't taken for the volume" \
    pagefs branch create lost -V "$T"/m.state.ro-*
umount -l "$T/m"

done_testing
