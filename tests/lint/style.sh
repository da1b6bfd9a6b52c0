#!/bin/bash
# What a machine can tell of the style. All faults are shown, then it fails.
set -u
shopt -s globstar
shopt -s lastpipe # fault counts at the end of a pipe
cd "$(dirname "$0")/../.." || exit
export LC_ALL=C.UTF-8 # columns are characters

faults=0
# fault NAME: what the command on standard input printed is a list of faults.
fault() {
    local found
    found=$(cat)
    test -n "$found" || return 0
    echo "== $1" >&2
    echo "$found" >&2
    faults=$((faults + 1))
}

# Tracked files and new ones, without those that git ignores; also in a tree without git.
list() {
    git ls-files -z --cached --others --exclude-standard -- "$@" 2>/dev/null |
        while IFS= read -r -d '' file; do test ! -f "$file" || echo "$file"; done | sort -u
}
mapfile -t c < <(list '*.c' '*.h')
mapfile -t headers < <(list '*.h')
mapfile -t scripts < <(list '*.sh' '*.t' 'tests/run-one' '.ci/run')
mapfile -t text < <(list '*.c' '*.h' '*.sh' '*.t' '*.md' '*.[1-9]' '*.py' \
    tests/run-one .ci/run Makefile .gitignore .clang-format .editorconfig)
if test ${#text[@]} = 0; then
    echo "style: no files found; is this a git checkout?" >&2
    exit 1
fi

# The layout of C is clang-format's, and versions differ: 14 (Debian 12) decides.
format=$(command -v clang-format-14 || command -v clang-format || true)
version=$("${format:-false}" --version 2>/dev/null | grep -oE 'version [0-9]+' | cut -d' ' -f2)
if test "$version" = 14; then
    printf '%s\n' "${c[@]}" | xargs -rP "$(nproc)" -n 200 "$format" --dry-run -Werror 2>&1 |
        fault clang-format
else
    echo "######## style: the layout of C is NOT CHECKED" >&2
    echo "######## it takes clang-format 14, and here is '${version:-none}'" >&2
fi

grep -nP '\t' "${c[@]}" "${scripts[@]}" /dev/null | fault 'tabs'
grep -nE '[[:blank:]]+$' "${text[@]}" /dev/null | fault 'blanks at the end of a line'
grep -nE '.{101}' "${c[@]}" "${scripts[@]}" /dev/null | fault 'over 100 columns'
grep -nwE 'TO''DO|FIX''ME|X''XX' "${text[@]}" /dev/null | fault 'unfinished business'
for file in "${text[@]}"; do
    test -z "$(tail -c1 "$file")" || echo "$file"
done | fault 'no newline at the end of the file'

# A shell evaluates names that users control, and takes back the real user. The one exception runs
# credential_process, a command that the user has configured.
printf '%s\n' "${c[@]}" | grep -vE '^(tests/|objstore/auth/auth_process\.c$)' |
    xargs grep -nE '\b(popen|system|wordexp)\(|"([a-z/]*/)?(ba|da|z)?sh"' |
    fault 'the product runs a shell'
printf '%s\n' "${c[@]}" |
    grep -vE '^tests/|/(owner|passthrough|redo_ahead)\.c$' |
    xargs grep -nE '\b(SYS_)?set(e|re|res|fs)?[ug]id\b[(,]' |
    fault "only owner.c acts as another user; also passthrough.c, and the mount's redo worker"
printf '%s\n' "${c[@]}" | grep -vE '^(tests/|base/thread\.c$)' | xargs grep -nw pthread_create |
    fault 'only thread.c starts threads, so that all have names'

# The code of commands, as opposed to libraries.
commands='^tools/|^apps/(cli|servers|csi|\w+/commands)/|/dev_(database|foreground|serve)\.c'

# One mechanism for each of these. A process may still replace itself by another program.
mapfile -t product < <(printf '%s\n' "${c[@]}" | grep -v '^tests/')
grep -nE '\b(getopt(_long)?(_only)?\(|optarg\b)' "${product[@]}" | grep -v '^base/options\.' |
    fault 'only base/options.c reads options'
grep -nE '\b(posix_spawnp?|vfork|f?exec[lv]p?e?(at)?)\(' "${product[@]}" |
    grep -vE '^(base/child|fs/mount/supervisor|tools/commands/cmd_takeover)\.c:' |
    fault 'only base/child.c starts programs'
grep -nE '\b(setsid|setpgid|setpgrp|daemon|closefrom)\(' "${product[@]}" |
    grep -vE '^base/(child|detach)\.c:' | fault 'only base/detach.c detaches helper processes'
grep -nw pfs_pg_server_spawn "${product[@]}" | grep -vE '^pg/(process/server|instance/instance)\.' |
    fault 'only instance.c starts Postgres servers'
mapfile -t with_postgres < <(list {fs/postgres,pg,apps}/'*.[ch]' | grep -vE "$commands")
grep -nE '\bkill\(.*SIG(INT|QUIT)' "${with_postgres[@]}" |
    fault 'only server.c stops Postgres servers'
grep -n 'PFS_ARGS("mount.pagefs"' "${product[@]}" | fault 'only mount_launch.c launches mounts'
# The exceptions move existing files, or put links, sockets, directories, objects or WAL in place.
movers='beneath|io_posix|dir_store|rawlog|segment_pool|handover_dir|spare_fds|node_table_volume'
movers+='|registry_format|unsent_dirs|cluster_links|unlogged|import_backup|transfer|pg_replica'
movers+='|slot_handover|follow|wal_spool|first_cluster|conversion|scratch_databases|archive_status'
grep -nE '\b(pfs_beneath_)?rename(at2?)?\(([^2)]|$)' "${product[@]}" |
    grep -vE "^[^:]*/(replace_file|$movers)\.[ch]:" |
    fault 'only base/replace_file.c replaces a file by renaming a draft'
# The exceptions are the main loops of servers, and code that passes signals on to a child.
grep -nE '\b(sig(timed)?wait(info)?|sigpending|signalfd)\(|sig_atomic_t|\(\*interrupted\)' \
    "${product[@]}" | grep -vE '^(base/(cancel|daemon)|tools/pagefs-\w+)\.c:' |
    grep -vE '/(supervisor|stop_signals|ha_watch|csi_mount_keeper|cmd_psql|cmd_web)\.c:' |
    fault 'only base/cancel.c cancels work: call pfs_canceled()'
# Links in /proc, and the directory of one process, may be used anywhere.
grep -nE '\b(fopen|opendir|scandir|glob|pfs_textfile_read)\(.*(/proc\b|pfs_proc_path)' \
    "${product[@]}" | grep -v '^base/proc_files\.c:' | fault 'only base/proc_files.c reads /proc'
grep -nE '"/proc/(%\w+|self)/(stat|cmdline|comm|environ|cgroup|maps|fd)"|/mountinfo"|/net/tcp6"' \
    "${product[@]}" | grep -vE '/(proc_files|proc_sockets|mountpoint|invalidator)\.c:' |
    fault 'a second parser of a file in /proc: see base/proc_files.h'
grep -nE "%%%0?2(hh)?[xX]|== '%' && (isxdigit|.*sscanf)|curl_easy_(un)?escape" "${product[@]}" |
    grep -v '^base/percent_code\.c:' | fault 'only base/percent_code.c does percent-encoding'
# The exceptions remove one directory, or only what a mirror has no reason to keep.
removers='remove_tree|io_posix|dir_store|cluster_detach|transfer|file_mirror'
grep -nE '"rm", "-|"-delete"|\b(FTW_DEPTH|AT_REMOVEDIR)\b|[^>.[:alnum:]_]remove\(' "${product[@]}" |
    grep -vE "/($removers)\.c:.*AT_REMOVEDIR" |
    fault 'only base/remove_tree.c removes a tree'
grep -nE '\btm_(year|mon|mday) = [^=]|"Jan(uary|Feb)?|"%4d-%|setlocale\(LC_(ALL|TIME)' \
    "${product[@]}" | grep -v '^base/typed_time\.c:.*struct tm tm = ' |
    fault "dates are read by strptime(), in the C locale: see base/time_scan.h"
grep -niE '\biconv(_open)?\(|\b0xd[8c]00\b' "${product[@]}" |
    grep -vE '^(base/textfile|pg/sql/sql_lexer)\.c:' | fault 'only base/textfile.c converts text'
grep -nE '(strstr|strncmp)\(pfs_err_message' "${product[@]}" | grep -v '^base/peer_error\.c' |
    fault "don't decide by a message: give the error a reason"
grep -nE '\b(printf|puts|putchar|perror)\(|\(std(out|err),|, std(out|err)\)' "${product[@]}" |
    grep -vE "^base/|$commands" | fault "libraries don't print: see base/notice.h"
# Two features must not choose the same name. The exceptions are settings, and files elsewhere.
grep -nE '["/]pagefs\.[a-z.-]+"' "${with_postgres[@]}" |
    grep -vE '^fs/postgres/markers\.h|pagefs\.(allow|isolated|masking|instance|conf|log)"' |
    fault 'files in a data directory that are missing from fs/postgres/markers.h'
markers=$(grep -oP '^#define \w+ +"\K[^"]+' fs/postgres/markers.h | sort)
uniq -d <<<"$markers" | fault 'names of more than one file in a data directory'
comm -23 - <(grep '^\.It Pa' man/pagefs.5 | tr ' ' '\n' | sort) <<<"$markers" |
    fault 'files in a data directory that pagefs(5) lacks'
grep -LxE '# tier: (quick|full|integration|models)' tests/sh/*/*/*.t | fault 'tests without a tier'
marks='sanitizers: (yes|address)|postgres: each version|(uring|long): yes'
grep -nE '^# (sanitizers|postgres|uring|long|soak): ' tests/sh/*/*/*.t tests/soak/*.t |
    grep -vE ":# ($marks|soak: (always|only by name))$" | fault 'marks that tests.mk lacks'
grep -LE '^(static )?const struct cmd ' {apps,tools}/**/cmd_*.c |
    fault 'files cmd_*.c without a command'

printf '%s\n' "${c[@]##*/}" | sort | uniq -d | fault 'names of more than one file'
grep -hoE '^(struct|enum|union) pfs_\w+ \{' "${c[@]}" /dev/null | sort | uniq -d |
    fault 'names of more than one type'

wc -l "${c[@]}" "${scripts[@]}" /dev/null | awk '$2 != "total" && $1 > 600' |
    fault 'over 600 lines'

# Nobody else has the directory it was written in, nor the home of who wrote it.
here=$PWD
case $here in
/*/*) ;;
*) here=/home/ ;; # too short to be told from any other path
esac
grep -nE "(^|[^[:alnum:]_./}-])($here|/home/[a-z]|/root/)" "${text[@]}" /dev/null |
    grep -v '^tests/lint/style.sh:' | fault 'paths of a development machine'

# A comment stands right above each exported function, or above the group it is in. What an inline
# function does can be read below its name.
for file in "${headers[@]}"; do
    awk '
        /^[[:blank:]]*$/ { documented = 0 }
        /\*\/|^\/\// { documented = 1 }
        /^[a-z].*[ *]pfs_[a-z0-9_]+\(/ && !/^(typedef|static) / && !documented {
            print FILENAME ":" FNR ": " $0
        }' "$file"
done | fault 'exported functions without a comment'

if test "$faults" -gt 0; then
    echo "style: $faults kinds of faults" >&2
    exit 1
fi
echo "style: ${#c[@]} C files, ${#scripts[@]} scripts: right"
