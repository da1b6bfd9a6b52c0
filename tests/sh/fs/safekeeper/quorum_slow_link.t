#!/bin/bash
# tier: full
# Links that are slow: journal goes packed over them. Whatever way it went, it arrived.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
need ip nsenter tc jq pagefs-safekeeper

networks_up sk1 sk2 sk3 one || bail 'no networks'
ok 'certificates are made' certificates
for i in 1 2 3; do
    sk_make "$i" "${net_of[sk$i]}:5454" "sk$i" || bail "no certificate: $(<"$T/.err")"
    ok "safekeeper $i starts" sk_start "$i" || bail "$(<"$T/sk$i.log")"
done
v=$T/volume m=$T/mnt
mkvol "$v" || bail 'no volume'
mount_in=(in_net one)
mount_here() { mount_vol "$v" "$m" -o "branch=main,$(sk_option)${1-}"; }
ok 'mounted' mount_here || bail 'no mount'

# sent: bytes to each safekeeper.   rate [MBIT]: of the way from the hub to each; none: no limit.
sent() { pagefs status --json "$v" | jq -c '[.replication.safekeepers[].sent_bytes]'; }
rate() {
    local i
    for i in 1 2 3; do
        if test -n "${1-}"; then
            tc -n "$nets-hub" qdisc replace dev "to-sk$i" root tbf rate "$1mbit" burst 64k \
                latency 100ms || return
        else
            tc -n "$nets-hub" qdisc delete dev "to-sk$i" root || return
        fi
    done
}
# write_text NAME: 16 MiB of text, the same for each name, and on a quorum when it returns.
write_text() {
    seq -f "$1: line %.0f of a text that has much in common with itself" 1000000 |
        head -c 16777216 >"$T/text.$1"
    dd if="$T/text.$1" of="$m/$1" bs=1M conv=fsync status=none
}
# all_got BEFORE COMPARE: what each was sent since then.
all_got() {
    jq -en --argjson b "$1" --argjson a "$(sent)" "[range(3)] | all(\$a[.] - \$b[.] $2)" >"$T/.out"
}
all_have_all() {
    pagefs status --json "$v" |
        jq -e '[.replication.safekeepers[].state] | all(. == "open")' >"$T/.out" &&
        test "$(for i in 1 2 3; do sk_lsn "$i" 1 flush; done | sort -u | wc -l)" = 1
}

ok 'fast links: a text is written' write_text fast
ok 'all three have it' wait_for 60 all_have_all

ok 'the links are slow now' rate 10
before=$(sent)
ok 'slow links: a text is written' write_text slow
ok 'all three have it' wait_for 60 all_have_all
ok 'it went packed, mostly' all_got "$before" '< 10000000'

ok 'the links are fast again' rate
ok 'a text is written' write_text again
ok 'all three have it' wait_for 60 all_have_all

ok 'unmounted' umount_vol "$m"
rm -rf "$v"
ok 'mounted where nothing of it is left' mount_here ,takeover
for name in fast slow again; do
    ok "$name is as it was written" cmp "$T/text.$name" "$m/$name"
done
ok 'unmounted' umount_vol "$m"
for i in 1 2 3; do ok "safekeeper $i stops" sk_stop "$i"; done
ok 'the three journals agree' sk_agree 1 "$T"/sk{1,2,3}/data
done_testing
