#!/bin/bash
# tier: integration
# The help by task, the list of commands in pagefs(8), what holds for all commands, and what a
# mistaken command line is told.
# WRITE_GOLDEN=1 renews that list.
. "$(dirname "$0")/../../lib.sh"

need python3

names() { sed -nE 's/^  ([a-z][a-z -]*[a-z])  .*/\1/p'; }
listed() { pagefs help --all | sed '/^Called by/,$d'; }
not_commands() { # the names on standard input that help doesn't list as documented commands
    grep -vxFf <(listed | names) || true
}

# ---- help ----------------------------------------------------------------------------------------

ok 'the help fits 24 lines with a prompt' test "$(pagefs --help | wc -l)" -le 23
ok '... and 80 columns' test "$(pagefs --help | wc -L)" -le 80
says ' rehearse .* undo .* follow ' '... and has the main tasks' pagefs --help
outputs '... under their documented names' '' eval 'pagefs --help | names | not_commands'
core=$(pagefs help)
ok 'the core commands fit a page of 66 lines' test "$(wc -l <<<"$core")" -le 66
ok '... and 80 columns' test "$(wc -L <<<"$core")" -le 80
like "$(names <<<"$core" | sort -u | wc -l)" '^(49|5[01])$' '... there are about fifty'
outputs '... under their documented names' '' eval 'pagefs help | names | not_commands'
not_ok '... and those of --help are among them' \
    grep -vxFf <(names <<<"$core") <(pagefs --help | names)
for topic in $(pagefs --help | sed -n 's/^Topics.*: //p' | tr -d ,.) mistakes history; do
    says '[a-z]' "help $topic" pagefs help "$topic"
done
fails 2 "no command 'nothing'" 'an unknown topic' pagefs help nothing
says 'Called by.* watch .* ha claim .*Other spellings.* pg undo ' 'the rest is listed apart' \
    pagefs help --all
outputs '... and not with the others' $'watch\npg trim-logs\npg prepare\nha mount\npg undo' \
    eval 'printf "%s\n" watch "pg trim-logs" "pg prepare" "ha mount" "pg undo" undo | not_commands'
is "$(pagefs undo --help | tail -n +2)" "$(pagefs pg undo --help | tail -n +2)" 'undo is pg undo'

ways() { grep -oE 'pagefs (psql|undo|[a-z]+ (recover|reset|restore))' | uniq; }
is "$(pagefs help back | ways)" \
    "$(sed -n '/^## Which way back/,/^## /{/^|/p}' "$top/docs/guides/history.md" | ways)" \
    'the guide and the help have the same ways back'

# ---- pagefs(8) -----------------------------------------------------------------------------------

# A line for each page's commands. A first word is left out if the command before has it, too.
command_list() {
    listed | awk '
        function end_line() { if (line) print line; line = group = "" }
        /, in pagefs.*:$/ {
            end_line()
            page = $NF
            gsub(/[():]/, " ", page)
            sub(/ +$/, "", page)
            print ".It Xr " page
        }
        /^  [a-z]/ {
            name = substr($0, 3)
            sub(/  .*/, "", name)
            first = name
            sub(/ [^ ]*$/, "", first)
            if (first == name) first = ""
            if (line) line = line (first == group ? ", " : "; ")
            line = line (first && first == group ? substr(name, length(first) + 2) : name)
            group = first
        }
        END { end_line() }'
}
manual=$top/man/pagefs.8
begin='/^\.\\" The next list is generated/' end='/^\.El/'
if test -n "${WRITE_GOLDEN-}"; then
    command_list >"$T/list"
    sed -i -e "$begin,$end{/^\.It/,$end{$end!d}}" -e "/^\.Bl.*pagefs-retention/r $T/list" "$manual"
fi
is "$(sed -n "$begin,${end}p" "$manual" | sed '1,2d;$d')" "$(command_list)" \
    'pagefs(8) lists all commands'
ok 'the manual pages have the options of --help' "$top/tools/manual-options.py" --check "$top"/man/*

# ---- JSON ----------------------------------------------------------------------------------------

# Every command has --json, unless it is here because it neither makes nor lists anything.
without_json=(
    cat psql 'dev psql' 'dev run' 'db run'          # they print other data, or another program's
    top web 'pg on-request' 'ha run' takeover       # they keep running
    umount 'pg stop' 'dev-cluster stop' unfollow    # they end something
    restart 'pg keep-warm' 'ha switch-over'         # they change how something runs
    'pg check-redo'                                 # its result is its exit code
)
lacking=$(listed | names | while read -r command; do
    # shellcheck disable=SC2086 # several words
    [[ $(pagefs help $command) == *--json* ]] || echo "$command"
done)
is "$(sort <<<"$lacking")" "$(printf '%s\n' "${without_json[@]}" | sort)" \
    'all commands that make or list something have --json'

# ---- suggested commands --------------------------------------------------------------------------

mapfile -t sources < <(find "$top"/{apps,base,consensus,fs,migrate,net,objstore,pg,tools} \
    -name '*.[ch]')
outputs 'the commands and options that messages suggest exist, and get their volume' '' \
    python3 "$(dirname "$0")/printed_commands.py" "${sources[@]}"

# ---- options -------------------------------------------------------------------------------------

# Each line ends with --help, so that nothing runs if its mistake is accepted.
for line in 'pg stop main --isolated' 'export main dir --force' 'db delete shop --read-only' \
    'token list --rights all' 'dev-cluster stop dir --json' 'ha status dir --ignore unlogged'; do
    # shellcheck disable=SC2086 # several words
    fails 2 "unrecognized option.*Try 'pagefs .* --help'" "a sibling's option: $line" \
        pagefs $line --help
done
fails 2 'write --discard' 'an abbreviation' pagefs branch reset dev --disc --help
fails 1 'write --handover' '... also in mount.pagefs' mount.pagefs a b --hand c --help
for program in safekeeper pageserver gateway csi; do
    fails 2 'write --verbose' "... and in pagefs-$program" "pagefs-$program" --verb --help
done
while IFS='=' read -r typed option; do
    # shellcheck disable=SC2086 # several words
    fails 2 "if you mean${option}, write" "pagefs ${typed% }" pagefs $typed --help
done <<'END'
branch reset dev -d = --discard
branch restore dev -t -1h -rd = --discard
ha switch-over dir -H = --here
gc -N = --now
retention -D = --drop-journal
retention -b 10k -t 1h = --bytes
backup create -f volume file:///backup = --from-options
dev prune -a = --history
import -s data volume = --switch-over
unfollow -f dir = --force
END

# ---- mistakes ------------------------------------------------------------------------------------

suggested() {
    pagefs "$@" 2>&1 | sed -nE 's/^  pagefs (.{16}) .*/\1/p' | sed 's/ *$//' | paste -sd,
}
while IFS='=' read -r typed wanted; do
    # shellcheck disable=SC2086 # several words
    is "<$(suggested $typed)>" "<${wanted# }>" "pagefs ${typed% }"
done <<'END'
dev rest = dev reset
dev logs = dev log
dev down = dev stop
dev status = dev list
dev web = web
dev snapshot = snapshot list,snapshot create
dev start = dev up
dev exec = dev run
dev load = dev init
dev checkout x = dev up
dev rollback = undo,dev reset
dev shell = psql,dev psql
dev res =
db connect = db url
db connect shop = db url
db drop shop = db delete
db dlte =
branch feature =
branch delte x = branch delete
brnach ls = branch list
branches = branch list,branch create
snapshot restore x = psql,branch restore,dev reset
snap create x = snapshot create
rename a b = branch rename,snapshot rename
rollback = undo,branch restore
pg revert 7 = undo,branch restore
pg restore = import,pg recover,branch restore
pg psql = psql
pg dump = export,backup create
restore main = branch restore,backup restore
dev undo 7 = undo
dev rehearse = rehearse
restor = branch restore,backup restore
udno 7 = undo
pg udno 7 = undo
stauts = status
backup s3://bucket = backup create,backup list
bakup s3://bucket = backup create,backup list
backup check = backup verify
backup prune = backup expire
connect = psql,dev psql
fork main = branch create
migrate = rehearse
logs = pg log,log
up = dev up,pg start
start = dev up,pg start
checkout main = dev up
pg restart = pg stop,pg start
down = dev stop,pg stop
format x = init
fsck x = check
unmount x = umount
pg trim-log =
END
fails 2 'pagefs branch create NAME' "git's way to make a branch" pagefs branch feature
fails 2 'pagefs help backup' "a store isn't taken for a branch" pagefs branch restore file:///b /v
fails 2 'mount.pagefs VOLUME' 'mount' pagefs mount a b
fails 2 'pagefs branch create NAME' "clone doesn't copy a branch" pagefs clone main test
fails 2 'pagefs pg recover' 'recover is for volumes' pagefs recover --table orders
fails 125 'POINT comes before' 'psql without a point' pagefs psql -c 'select 1'
fails 2 "no command 'a{100}" 'a long word' pagefs "$(printf 'a%.0s' {1..5000})"
run pagefs connect postgresql://app:hunter2@host/shop
ok 'a password is not repeated' test "${err/hunter2/}" = "$err"
done_testing
