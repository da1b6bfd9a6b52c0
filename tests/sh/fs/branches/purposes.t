#!/bin/bash
# tier: quick
# What follows from each purpose of a branch.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq python3

V=$T/v M=$T/m B=$T/m/branches
export PAGEFS_VOLUME=$V
mkvol "$V" && mount_vol "$V" "$M" && echo kept >"$B/main/f" || bail 'no mount'
field() { json_of ".branches[] | select(.name == \"$1\").$2" pagefs branch list; }
create() { # NAME FROM PURPOSE
    control '{"op":"branch.create","name":"'"$1"'","from":"'"$2"'","purpose":"'"$3"'"}' | grep fork
}
# may REFUSAL COMMAND…: prints yes, no, or another error.
may() {
    run "${@:2}"
    if test "$code" = 0; then echo yes; elif [[ $err =~ $1 ]]; then echo no; else echo "$err"; fi
}

# Whether it may be renamed, reset or replaced, whether its parent may be deleted, and is it listed.
while read -r purpose wanted; do
    mkdir "$B/$purpose" && quietly create "$purpose-child" "$purpose" "$purpose"
    for n in 1 2 3; do quietly create "$purpose$n" main "$purpose"; done
    quietly create "$purpose-heir" "${purpose}3" user
    got=("$(may override pagefs branch rename "${purpose}1" "$purpose-renamed")"
        "$(may override pagefs branch reset "${purpose}2")"
        "$(may override pagefs branch promote "$purpose-heir")"
        "$(may children pagefs branch delete "$purpose" 3<"$B/$purpose-child/f")"
        "$(field "$purpose-child" listed)" "$(<"$B/$purpose-child/f")")
    is "${got[*]}" "$(xargs <<<"$wanted") kept" "$purpose"
done <<END
user      yes yes yes no  true
follower  no  no  no  no  true
standby   yes yes yes no  true
kept      yes yes yes no  true
scratch   no  no  no  yes false
staging   no  no  no  no  false
cache     no  no  no  yes false
END

mkdir "$B/source" && quietly create template source cache && quietly create db template user
fails 1 'first: db$' "a cache's child keeps its source" pagefs branch delete source
quietly pagefs branch reset db --keep-as first && quietly pagefs branch reset db --keep-as second
says kept 'a reset keeps a branch' field first purpose
is "$(field first line_id) $(field db line_id)" "$(field first id) $(field first id)" '... in line'
fails 1 "isn't a purpose" 'an unknown purpose' pagefs branch set db --purpose fun

umount_vol "$M"
fails 1 'set follower1 --purpose user' 'a purpose is stored' pagefs branch rename follower1 free
mkdir "$T/store" && quietly pagefs backup create "$V" "file://$T/store" &&
    quietly pagefs backup restore "file://$T/store" "$T/restored"
ok "... but a restored follower is none" pagefs branch rename -V "$T/restored" follower1 free
quietly pagefs branch set follower1 --purpose user
ok '... and it can be overridden' pagefs branch rename follower1 free
done_testing
