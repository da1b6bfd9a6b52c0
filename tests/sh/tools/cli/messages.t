#!/bin/bash
# tier: full
# What an operator gets wrong is named as such, waits say what they wait for, there is always a log;
# and zsh and fish complete commands.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq unshare zsh fish tmux

v=$T/volume m=$T/m
mkvol "$v" && mkdir "$m" "$T/log" || bail 'no volume'
fails 32 "swapped.*mount -t pagefs $v $m" 'swapped arguments' mount.pagefs "$m" "$v"
fails 32 'swapped' '... with a URL' mount.pagefs "$m" s3://bucket/prefix
fails 32 'waiting for a pageserver.*s more at most' 'no pageserver' \
    mount.pagefs "pagefs://127.0.0.1:$(free_port)" "$m" -o "local=$T/served"
AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b fails 1 'is that the right endpoint' 'no store' \
    mkfs.pagefs s3://bucket/prefix -o "endpoint=http://127.0.0.1:$(free_port),timeout=1s"

says 'log +/var/log/pagefs.log' 'without syslog, status says where the log is' \
    without_mounts sh -ec "
    test ! -e /dev/log || mount --bind /dev/null /dev/log
    mount --bind $T/log /var/log; mount.pagefs $v $m; pagefs status $v; pagefs umount $m"
like "$(<"$T/log/pagefs.log")" '^20.*Z mount.pagefs.*is mounted on' '... and there it is'

# ---- completion ----------------------------------------------------------------------------------

for shell in zsh fish; do
    sed "s,@BASH_COMPLETION@,$top/packaging/completion/pagefs.bash," \
        "$top/packaging/completion/pagefs.$shell" >"$T/_pagefs.$shell"
done
fish_offers() { HOME=$T fish -c "source $T/_pagefs.fish; complete -C '$1'" | cut -f1; }
outputs 'fish completes commands' restore fish_offers 'pagefs branch rest'
outputs '... branches' main fish_offers "pagefs -V $v pg start "
outputs '... and files' "$v/" fish_offers "pagefs status $T/vol"
terminal() { tmux -S "$T/tmux" "$@"; }
shows() { terminal capture-pane -pJ | grep -F -- "$1"; }
terminal new-session -d 'zsh -f'
at_end+=('terminal kill-server')
terminal send-keys "fpath+=$T; autoload compinit; compinit -u -D; PS1=\$((6 * 7))ready" Enter
wait_for 60 shows 42ready
terminal send-keys "pagefs -V $T/vol" Tab ' bra' Tab rest Tab m Tab --rest Tab
ok 'zsh completes all of them' wait_for 60 shows "branch restore main --restart" ||
    diag "$(terminal capture-pane -p)"
done_testing
