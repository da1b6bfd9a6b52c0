#!/bin/bash
# tier: full
# Times and words as people type them, in two time zones.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need faketime script

V=$T/volume B=$T/m/branches
export PAGEFS_VOLUME=$V
mkvol "$V" && mount_vol "$V" "$T/m" || bail 'no mount'

# It is 2025-07-10 23:30 UTC: the 11th in Berlin, the 10th in New York.
taken() {
    TZ=$1 FAKETIME_FMT=%s on_terminal faketime --exclude-monotonic -f 1752190200 pagefs ls "$2" |
        sed -n "s/^'.*' is 2025-\(.*\):00 UTC; local time: .*/\1/p"
}
while IFS='|' read -r text berlin york; do
    is "$(taken Europe/Berlin "$text"), $(taken America/New_York "main@$text:/")" \
        "$berlin, ${york:-$berlin}" "$text"
done <<'END'
2025-07-01|07-01 00:00
2025-07-01 21:06|07-01 21:06
2025-07-01 9:06|07-01 09:06
2025-07-01T21:06:00Z|07-01 21:06
2025-07-01 21:06:00.25+02|07-01 19:06
2025-07-01 21:06 -05:00|07-02 02:06
2025-07-01 21:06 +0530|07-01 15:36
2025-07-01 21:06 UTC|07-01 21:06
2025-07-01 21:06 utc|07-01 21:06
2025-07-01 21:06 local|07-01 19:06|07-02 01:06
2025-01-01 21:06 local|01-01 20:06|01-02 02:06
2025-07-01 local|06-30 22:00|07-01 04:00
2025-07-01 21:06 Asia/Kolkata|07-01 15:36
2025-03-30 03:30 Europe/Berlin|03-30 01:30
2025-07-01 21:06 CEST|07-01 19:06
2025-07-01 21:06 CET|07-01 20:06
2025-07-01 21:06 EDT|07-02 01:06
yesterday|07-09 00:00
yesterday 14:00|07-09 14:00
yesterday 14:00 local|07-10 12:00|07-09 18:00
yesterday 14:00 +02:00|07-10 12:00
Today 1:00 Asia/Tokyo|07-10 16:00
14:05|07-10 14:05
today 2:05pm|07-10 14:05
Thu Jul 10 02:05:00 PM EDT 2025|07-10 18:05
Thu, 10 Jul 2025 14:05:00 +0200|07-10 12:05
Jul 10 14:05:00|07-10 12:05|07-10 18:05
now|07-10 23:30
5 minutes ago|07-10 23:25
1h30m ago|07-10 22:00
-2m|07-10 23:28
END
is "$(taken Asia/Kolkata '2025-07-01 21:06 IST')" '07-01 15:36' 'IST where it is used'
export TZ=Europe/Berlin
fails 1 "'IST' is no time zone here" '... but not elsewhere' pagefs ls '2025-07-01 21:06 IST'
fails 1 'no time zone' 'a misspelt zone' pagefs ls '2025-07-01 21:06 Europe/Berln'
fails 1 'never showed' 'an hour that was skipped' pagefs ls '2025-03-30 02:30 local'
fails 1 'twice showed' 'one that was repeated' pagefs ls '2024-10-27 02:30 local'
prints 1 '21:06:00 UTC; local time: 2025-07-01 23:06:00 CEST' 'a terminal is told both times' \
    on_terminal pagefs diff '2025-07-01 21:06' main

# ---- going there ---------------------------------------------------------------------------------

echo old >"$B/main/file"
sleep 1.2
moment=$(date +%s)
sleep 0.2
echo new >"$B/main/file"
utc=$(date -u -d "@$moment" '+%F %T') here=$(date -d "@$moment" '+%F %T')
outputs 'a file at a local time' old pagefs cat "$here local:file"
mkdir "$T/m/snapshots/yesterday"
outputs 'a name comes before a time' new pagefs cat yesterday:file

outputs 'now' new pagefs cat now:file
quietly pagefs branch create logged --from "$utc UTC [7] app@shop LOG:  statement: drop table t"
is "$(<"$B/logged/file")" old 'a line of a log'
for name in now 14; do mkdir "$B/$name" && echo "$name" >"$B/$name/05"; done
outputs 'a branch called now' now pagefs cat now:05
outputs '... and one called 14' 14 pagefs cat 14:05
fails 0 'UTC; local time' 'a script is told of a stamp without a zone' \
    pagefs ls "$(LC_ALL=C date -d "@$moment" '+%b %e %T')"

answer() { script -qec "$(printf '%q ' "${@:2}")" /dev/null <<<"$1"; }
prints 1 'Go on.*nothing was changed' 'on a terminal it asks' \
    answer n pagefs branch restore main --to "$utc"
is "$(<"$B/main/file")" new '... and takes no for an answer'
ok 'not with a zone' answer n pagefs branch create a --from "$here local"
ok 'nor where local time is UTC' answer n env TZ=UTC pagefs branch create b --from "$utc"
fails 0 'UTC; local time' 'nor in a script, which is only told' pagefs snapshot create c --of "$utc"
fails 0 '^$' '... but not of a time with a zone' pagefs branch create zoned --from "$utc UTC"
fails 0 '^$' '... nor of a span' pagefs branch reset zoned --to main@-100ms
fails 0 '^$' '... nor if nothing is changed' pagefs ls "$utc"
ok 'yes' answer y pagefs branch restore main --to "$utc"
is "$(cat "$B"/{main,a,b}/file "$T/m/snapshots/c/file" | xargs)" 'old old old old' 'all are there'
echo mine >"$B/a/file"
sleep 0.5
ok 'a time alone' pagefs branch restore a --to -100ms
is "$(<"$B/a/file")" mine '... is of the branch that is restored'

ok 'a time behind an option' pagefs ls -l -100ms
ok '... and two of them' pagefs diff --json -200ms -100ms
prints 0 'UTC; local time: 2099-07-01 23:06:00 CEST.*Go on' 'an expiry is told, too' \
    answer y pagefs branch expire a '2099-07-01 21:06'
prints 1 'nothing was changed' '... and takes no for an answer' \
    answer n pagefs branch expire a '2098-07-01 21:06'

# ---- words ---------------------------------------------------------------------------------------

ok 'branch rm' pagefs branch rm b
is "$(pagefs snapshot ls -H | cut -f1 | xargs)" 'c yesterday' 'snapshot ls'
fails 2 'mean:.  pagefs branch create ' 'a forgotten noun' pagefs create dev -f c
fails 2 'run: pagefs branch create NAME' 'a forgotten verb' pagefs branch dev
fails 2 "mean: pagefs branch restore main --to '1 hour ago'" 'a forgotten option' \
    pagefs branch restore main '1 hour ago'
fails 2 'mean: pagefs branch restore main --to -5min' '... before -5min' \
    pagefs branch restore main -5min
fails 2 'needs quotes' 'forgotten quotes' pagefs branch restore main --to 2026-12-22 21:06
fails 1 'did you mean -5min' 'a forgotten minus' pagefs branch restore main --to 5min

done_testing
