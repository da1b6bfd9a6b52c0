#!/bin/bash
# tier: full
# pagefs(5) documents each field of the JSON that the commands print, in the command's own entry.
# The fields of a status that are metrics are in docs/metrics.md instead.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need_postgres
need jq
manual=$top/man/pagefs.5

# entry NAME: the fields in an entry (.It Cm) or a subsection (.Ss), a line each.
entry() {
    awk -v name="$1" '
        /^\.S[sh] / { inside = $0 == ".Ss " name; below = inside }
        /^\.It Cm / && !below { inside = index(substr($0, 8) " ", name " ") > 0 }
        inside && /^\.(It |Pq or )?Va / { print }' "$manual" |
        sed 's/^\.\(It \|Pq or \)\?Va //' | tr -s ' ' '\n' | sed 's/?$//' | sort -u
}

# metric_fields: the fields that are metrics, by the prefixes and the rule in pagefs(5).
metric_fields() {
    local prefixes
    prefixes=$(sed -n 's/^\.It .* Ta \(pagefs_.*\)/\1/p' "$manual" | paste -sd'|')
    sed -nE "s/^\| ($prefixes)(\w+) .*/\2/p" "$top/docs/metrics.md" |
        sed -E 's/_seconds_total$/_ns/; s/_(lsn|total)$//'
    entry 'Fields that are metrics'
}

entries() {
    tr '+' '\n' <<<"$1" | while read -r name; do
        entry "$name"
        test "$name" != Status || metric_fields
    done | sort -u
}

# fields: the names of fields in the JSON on standard input. LSNs are there as numbers, too.
fields() {
    jq -r 'del(.requests?) | [paths | .[-1] | strings] | unique[]' |
        awk '{ name[$0] } END { for (n in name) {
            lsn = n; if (!sub(/_bytes$/, "", lsn) || !(lsn in name)) print n } }' | sort -u
}

# documented ENTRY[+ENTRY…] COMMAND…: all fields that `pagefs COMMAND… --json` prints are in these
# entries.
declare -A tried
documented() {
    local entry=$1 command
    shift
    command=$(printf '%s\n' "${commands[@]}" | while read -r command; do
        [[ "$* " != "$command "* ]] || echo "$command"
    done | tail -n1)
    tried[$command]=yes
    run pagefs "$@" --json
    is "$(comm -23 <(fields <<<"$out") <(entries "$entry")) ${out:0:1}" ' {' \
        "$*: all of it is in pagefs(5), $entry" || diag "$err"
}

# All that can print JSON.
mapfile -t commands < <(pagefs help --all | sed -nE 's/^  ([a-z][a-z -]*[a-z])  .*/\1/p' |
    while read -r command; do
        # shellcheck disable=SC2086 # two words
        ! pagefs $command --help </dev/null | grep -- --json >/dev/null || echo "$command"
    done)

# ---- a volume with a server, a past and a backup -------------------------------------------------

v=$T/volume m=$T/m
export PAGEFS_VOLUME=$v
mkvol "$v" && mount_vol "$v" "$m" || bail 'no mount'
main=$m/branches/main
pg_init "$main/data" -N && pg_start "$main/data" "$(free_port)" || bail 'no server'
documented 'pg list' pg list
documented 'pg tune' pg tune --apply
documented 'pg production' pg production
documented 'pg upgrade' pg upgrade main --to "$PGMAJOR"
documented pg.log pg log
documented bisect bisect --since main 'select 1'
documented undo undo 999999
documented undo pg undo 999999
documented 'pg recover' pg recover main --schema public --as copy
documented snapshot.create+snapshot.list+branch.create snapshot create before
documented branch.create branch create dev --from before
documented 'pg start' pg start dev --port "$(free_port)"
adopt "$(jq .pid <<<"$out")"
quietly pagefs pg stop dev -m immediate
for command in 'replica main' 'renew main-replica'; do
    # shellcheck disable=SC2086 # two words
    documented 'pg start' pg $command
    adopt "$(jq .pid <<<"$out")"
done
quietly pagefs pg stop main-replica -m immediate && quietly pagefs branch delete main-replica
documented export export before "$T/exported"
documented import import "$main/data" "$T/imported"
documented init init "$T/empty"
documented ls ls main:data
documented 'pg diff' pg diff before before -t pg_largeobject
documented branch.list branch list
for change in 'rename dev other' 'protect other' 'unprotect other' 'expire other 3d' \
    'set other --time 3d'; do
    # shellcheck disable=SC2086 # several words
    documented branch.create branch $change
done
documented snapshot.list snapshot list
for change in 'hold before tag' 'release before tag' 'rename before after'; do
    # shellcheck disable=SC2086 # several words
    documented snapshot.list snapshot $change
done
documented snapshot.delete snapshot delete after
documented Status status
documented tree+branch.list+snapshot.list+sizes tree
documented sizes sizes
documented pg.du pg du
documented log log
documented diff diff other main --pages
documented gc gc --now
documented keep retention
documented settings settings keep_ns=5d
documented allow allow nobody
documented allow unallow nobody start
mkdir "$T/store"
documented 'clone+backup expire' backup create "file://$T/store"
documented 'backup list' backup list
documented 'backup list' backup list "file://$T/store"
documented 'backup verify+check --objects' backup verify "file://$T/store"
documented 'clone+backup expire' backup create "$v" "file://$T/store"
documented 'backup expire' backup expire --keep 0 --dry-run "file://$T/store"
documented clone backup restore "file://$T/store" "$T/restored"
pg_stop "$main/data" || bail 'the server does not end'
documented branch.reset+branch.create branch reset other --to main --keep-as kept
documented branch.restore+branch.reset+branch.create branch restore other --to main@-1s
documented branch.reset+branch.create branch promote kept
documented branch.delete branch delete other
umount_vol "$m"
documented Status status
documented check check
documented 'journal dump' journal dump --entries

# ---- in object storage ---------------------------------------------------------------------------

store=file://$T/store
documented 'objstore check' objstore check "$store"
documented recover recover --dry-run "$store"
export PAGEFS_VOLUME=$T/local
ok 'the backup is mounted' mount.pagefs "$store" "$m" -o "local=$PAGEFS_VOLUME,takeover"
documented Status status
documented warm warm
documented sync sync
cp -a "$T/local" "$T/local.copy"
documented branch.rescue branch rescue "$T/local.copy"
documented branch.create branch archive other
documented branch.create branch unarchive other
pagefs umount "$m"
documented Status status
documented 'check --objects' check --objects
mkdir "$T/sealed"
(umask 077 && echo secret >"$T/passphrase")
(umask 077 && echo other >"$T/other")
sealed=(-o "passphrase_file=$T/passphrase" "file://$T/sealed")
documented 'objstore key list' objstore key create "${sealed[@]}"
documented 'objstore key list' objstore key list "file://$T/sealed"
documented 'objstore key list' objstore key add "${sealed[@]}" --new-passphrase-file "$T/other"
added=$(jq -r '.slots[1].slot' <<<"$out")
documented 'objstore key list' objstore key remove "${sealed[@]}" "$added"

# ---- on safekeepers ------------------------------------------------------------------------------

documented 'cluster init' cluster init db1 db2 db3 -s s3://bucket/a -p shop -d "$T/plan"
for command in 'cluster db1' 'safekeeper sk db2' 'pageserver ps * db2' 'volume m *' 'init -f'; do
    read -ra words <<<"$command"
    documented 'cert cluster' cert "${words[0]}" "$T/certs" "${words[@]:1}"
done
documented 'dev-cluster status' dev-cluster start "$T/sks"
at_end+=("pagefs dev-cluster stop '$T/sks' >/dev/null")
documented 'dev-cluster status' dev-cluster status "$T/sks"
documented 'cert show' cert show "$T/sks/certs/ca.pem"
mkdir "$T/moved"
documented move move "$v" "file://$T/moved"
export PAGEFS_VOLUME=$T/new
mkvol "$T/new" && mount_vol "$T/new" "$m" \
    -o "$(jq -r .mount_options <<<"$(pagefs dev-cluster status "$T/sks" -j)")"
documented Status status
documented safekeeper.list safekeeper list
documented cluster.status+safekeeper.list cluster status
umount_vol "$m"

# ---- many volumes --------------------------------------------------------------------------------

pagefs dev-cluster start "$T/sks" --pageservers 2 --volumes '' >"$T/sks.log" || bail 'no cluster'
eval "$(grep '^ *export ' "$T/sks.log")"
documented volume.create+volume.list volume create shop
documented volume.list volume list
quietly pagefs branch list -V "$PAGEFS_VOLUME/shop"
documented cluster.volumes+safekeeper.list cluster status
documented volume.delete+volume.list volume delete shop
documented volume.undelete+volume.list volume undelete shop
for command in drain undrain; do
    documented pageserver.drain+pageserver.status cluster "$command" "${PAGEFS_VOLUME##*+}"
done
unset PAGEFS_CA PAGEFS_CERT PAGEFS_KEY

# ---- an agent, which tells its status while it still looks for its pageserver --------------------

spawn pagefs ha run "pagefs://127.0.0.1:$(free_port)" "$m"
wait_for 60 pagefs ha status "$m" && kill -STOP $!
documented 'ha status' ha status "$m"

# The rest answers as safekeeper.list does, or as the gateway's OpenAPI file says.
# dev_project.t tries the commands of dev.
tried[rehearse]=1 # by rehearse.t
tried[follow]=1 tried[cutover]=1 # by follow_json.t
tried['pg promote']=1 # it prints what pg start does
tried['ha restart']=1 # it prints what ha status does
tried['objstore history']=1 # by stolen_keys.t, since it needs a bucket
for command in "${commands[@]}"; do
    [[ -n ${tried[$command]-} || $command == @(safekeeper|db|token|dev)' '* ]] || echo "$command"
done >"$T/untried"
outputs 'all commands that print JSON have been tried' '' cat "$T/untried"
done_testing
