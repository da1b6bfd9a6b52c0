#!/bin/bash
# tier: full
# Safekeepers that don't answer haven't said that a branch has no writer: nobody takes it away
# meanwhile, nor just after they are back. A writer whose branch was deleted gets errors.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-pageserver pagefs-safekeeper jq

commit() { echo "$2" | dd of="$1" oflag=append conv=notrunc,fsync status=none; }
start_all() { for i in 1 2 3; do sk_start "$i" --reserve 64M || return; done; }

served_up && pagefs branch create dev -V "$v" >"$T/.out" && elsewhere writer branch=dev &&
    commit "$T/writer/f" 1 && elsewhere reader || bail 'nothing to test'
writer=$(served_pid writer)
# The pause lets the mount close its view of the branch, so that it asks for the writer each time.
monitor() (
    cd "$T/reader/branches/dev/dir" || exit
    while cat f && test ! -e "$T/enough"; do sleep 1; done
)
mkdir "$T/writer/dir" && commit "$T/writer/dir/f" read || bail 'nothing to read'
spawn monitor
reading=$!
wait_for 60 grep -q read "$T/spawn.$reading.log" || bail 'nothing is read'

# ---- all safekeepers are away, and the writer is the last to find them again ---------------------

kill -STOP "$writer"
end_process KILL "${sk_pid[@]}"
spawn elsewhere second branch=dev
mounting=$!
fails 1 "'dev' may be in use, so nothing was changed.*no majority" \
    'a branch is not deleted without a majority' timeout 60 pagefs branch delete dev -V "$v"
for name in reader second; do
    ok "mount '$name' says that it lacks them" wait_for 60 grep -q 'no quorum' "$T/$name.log"
done
touch "$T/enough"
start_all || bail 'no safekeepers'
kill -CONT "$writer"
wait "$reading"
is "$(sort -u "$T/spawn.$reading.log")" read 'a reader has waited for them'
wait "$mounting"
like "$(<"$T/spawn.$mounting.log")" 'another mount, at .* writes to it' \
    'a second mount has waited, and is refused'
ok 'the writer still has its branch' commit "$T/writer/f" 2
umount_vol "$T/reader"

# ---- the branch is deleted while its writer is cut off -------------------------------------------

exec {file}>>"$T/writer/f"
kill -STOP "$writer"
end_process KILL "${sk_pid[@]}"
start_all {file}>&- || bail 'no safekeepers'
ok 'a majority has lost the writer, so its branch can be deleted' pagefs branch delete dev -V "$v"
kill -CONT "$writer"
commit_open() { echo 3 | dd conv=fsync status=none 1>&"$file"; }
spawn commit_open
committing=$!
ok '... whose fsync does not wait for ever' wait_for 60 ended "$committing" || kill -KILL "$writer"
like "$(<"$T/spawn.$committing.log")" 'Stale file handle' '... but fails'
ok '... and the log says why' wait_for 60 grep -q 'the branch was deleted' "$T/writer.log"
exec {file}>&-
umount_vol "$T/writer"
done_testing
