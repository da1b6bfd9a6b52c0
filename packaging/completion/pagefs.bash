# shellcheck shell=bash
# Completion for bash: commands, their options, branches and snapshots. What there is it asks
# pagefs itself, so that it is always right.

# The words of `pagefs help --all` that begin documented commands, or that follow these.
_pagefs_commands() {
    pagefs help --all 2>/dev/null | awk -v first="$1" '
        /^Called by/ { exit }
        /^  [a-z]/ {
            name = substr($0, 3)
            sub(/  .*/, "", name)
            if (first != "" && index(name, first " ") != 1) next
            if (first != "") name = substr(name, length(first) + 2)
            sub(/ .*/, "", name)
            if (!seen[name]++) print name
        }'
}

_pagefs_options() { pagefs help "$@" 2>/dev/null | grep -oE -- '--[a-z][a-z-]+' | sort -u; }

# Branches and snapshots of the volume that the command line names, or of the one that is found.
_pagefs_names() {
    local kind
    for kind in "$@"; do
        pagefs "$kind" list "${_pagefs_volume[@]}" -H 2>/dev/null | cut -f1
    done
}

# The volumes in this state of the pageservers that are found, if they answer soon.
_pagefs_volumes() {
    timeout 3 pagefs volume list --deleted "${_pagefs_volume[@]}" -H 2>/dev/null |
        awk -v state="$1" '$3 == state { print $1 }'
}

# The databases of the gateway in PAGEFS_URL, if it answers soon.
_pagefs_databases() { timeout 3 pagefs db list -H 2>/dev/null | cut -f1; }

# What stands in a name is never expanded: neither here, nor when the line is run.
_pagefs_quoted() { # WORD QUOTE: as it goes on behind that quote, or with none
    local text=$1 c
    case $2 in
    \') printf '%s' "${1//\'/\'\\\'\'}" ;;
    \")
        for c in \\ \$ \` \"; do text=${text//"$c"/"\\$c"}; done
        printf '%s' "$text"
        ;;
    *) printf '%q' "$1" ;;
    esac
}

# Offer the lines of a text that begin with what was typed.
_pagefs_offer() {
    local typed=$cur quote='' word
    case $cur in
    [\'\"]*) quote=${cur:0:1} typed=${cur:1} ;;
    *) typed=${cur//\\/} ;;
    esac
    COMPREPLY=()
    while IFS= read -r word; do
        test -z "$word" || [[ $word != "$typed"* ]] ||
            COMPREPLY+=("$(_pagefs_quoted "$word" "$quote")")
    done <<<"$1"
}

# The same for files, or with -d for directories; readline quotes them.
_pagefs_offer_files() {
    compopt -o filenames 2>/dev/null
    mapfile -t COMPREPLY < <(compgen "$1" -- "$cur")
}

_pagefs() {
    local cur=${COMP_WORDS[COMP_CWORD]} prev=${COMP_WORDS[COMP_CWORD - 1]} words='' i
    local -a command=() _pagefs_volume=()

    for ((i = 1; i < COMP_CWORD; i++)); do
        case ${COMP_WORDS[i]} in
        -V | --volume)
            i=$((i + 1))
            _pagefs_volume=(-V "${COMP_WORDS[i]}")
            ;;
        -*) ;;
        *) test ${#command[@]} -ge 3 || command+=("${COMP_WORDS[i]}") ;;
        esac
    done
    # One word is the whole name of most commands; their operands are not part of it.
    for ((i = ${#command[@]} - 1; i > 0; i--)); do
        test -z "$(_pagefs_commands "${command[*]:0:i}")" || break
        command=("${command[@]:0:i}")
    done

    case $prev in
    -V | --volume)
        _pagefs_offer_files -d
        return
        ;;
    --from | -f | --to | -t | --of | -o)
        if test "${command[0]-}" = db; then
            words=$(_pagefs_databases)
        else
            words=$(_pagefs_names branch snapshot)
        fi
        ;;
    --mask)
        _pagefs_offer_files -f
        return
        ;;
    --branch | -b | -B) words=$(_pagefs_names branch) ;;
    *)
        if [[ $cur == -* ]]; then
            words=$(_pagefs_options "${command[@]}")
        elif test ${#command[@]} = 0; then
            words=help$'\n'$(_pagefs_commands '')
        elif test -n "$(_pagefs_commands "${command[*]}")"; then
            words=$(_pagefs_commands "${command[*]}")
        else
            case ${command[*]} in
            'branch create' | 'snapshot create' | 'db create' | 'db list' | 'db run' | \
                'db draft-mask' | undo) ;;
            'db mask')
                if test "$prev" != mask; then
                    _pagefs_offer_files -f
                    return
                fi
                words=$(_pagefs_databases)
                ;;
            'volume delete') words=$(_pagefs_volumes live) ;;
            'volume undelete') words=$(_pagefs_volumes deleted) ;;
            'db '*) words=$(_pagefs_databases) ;;
            branch* | 'pg '*) words=$(_pagefs_names branch) ;;
            snapshot*) words=$(_pagefs_names snapshot) ;;
            psql | export | diff | log | cat | ls) words=$(_pagefs_names branch snapshot) ;;
            cert*)
                _pagefs_offer_files -f
                return
                ;;
            init | status | check | umount | recover | takeover | move | journal* | \
                dev-cluster* | top | restart | watch | import | follow | unfollow | cutover | \
                'ha '* | 'backup '*)
                _pagefs_offer_files -d
                return
                ;;
            help*) words=$(_pagefs_commands '') ;;
            esac
        fi
        ;;
    esac
    _pagefs_offer "$words"
}
complete -F _pagefs pagefs

# For zsh and fish: print what may stand for the last of these words, a line each.
_pagefs_print() {
    _pagefs_quoted() { printf '%s' "$1"; }
    _pagefs_offer_files() { COMPREPLY=(:files); }
    COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
    _pagefs
    test ${#COMPREPLY[@]} = 0 || printf '%s\n' "${COMPREPLY[@]}"
}
