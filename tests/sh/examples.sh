# shellcheck shell=bash
# The examples of the documentation, for manual.t and guides.t.

# examples PAGE [N]: print the commands of a page, or only its Nth block. In Markdown these are the
# blocks marked sh, in a manual page the displays under EXAMPLES.
examples() {
    awk -v wanted="${2-}" '
        /^\.Sh / { section = $2 }
        $0 == "```" || $0 == ".Ed" { inside = 0 }
        inside && (!wanted || wanted == n) { print }
        $0 == "```sh" || (/^\.Bd / && section == "EXAMPLES") { inside = 1; n++ }' "${top:?}/$1" |
        sed 's/\\e$/\\/'
}

# from_readme COMMAND: run this line of shell, provided that the README has it.
from_readme() {
    grep -qF -- "$1" "${top:?}/README.md" || { echo "README.md lacks: $1" >&2 && return 127; }
    eval "$1"
}

# readme_output COMMAND: print the lines that the README shows after `$ COMMAND`.
readme_output() {
    COMMAND="    \$ $1" awk '/^    \$ / || /^[^ ]/ { inside = 0 }
        inside { print substr($0, 5) }
        $0 == ENVIRON["COMMAND"] { inside = 1 }' "${top:?}/README.md"
}

# Clock times, durations, sizes and the widths of columns differ from run to run. On a machine that
# stalls, a duration may also exceed its limit.
without_what_varies() {
    sed -E 's/[0-9-]{10}T[0-9:.]+Z/TIME/g; s/[0-9.]+ (ms|s|[KM]iB)\b/AMOUNT/g; s/ +/ /g
        s/ \(limit: AMOUNT\)//'
}

# prints_as_in_readme CODE COMMAND [SED]: it has this exit code, and prints just what the README
# shows. Only the end may be cut there, by a line "...". SED adapts both to the test's data.
prints_as_in_readme() {
    local shown
    shown=$(readme_output "$2" | sed "${3-}" | without_what_varies)
    run eval "$(sed "${3-}" <<<"$2")"
    out=$(without_what_varies <<<"$out")
    if [[ $shown = *$'\n...' ]]; then
        shown=${shown%...}
        out=${out:0:${#shown}}
    fi
    is "${code:?}: $out" "$1: $shown" "$2" || diag "${err-}"
}
