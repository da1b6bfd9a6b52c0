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

# readme_output N: print the block marked text that follows the README's Nth block of commands.
readme_output() {
    awk -v wanted="$1" '
        $0 == "```" { inside = 0 }
        inside { print }
        $0 == "```sh" { n++ }
        $0 == "```text" && n == wanted { inside = 1 }' "${top:?}/README.md"
}

# Clock times, durations, sizes, transaction ids and the widths of columns differ from run to run.
# On a machine that stalls, a duration may also exceed its limit.
without_what_varies() {
    sed -E 's/[0-9-]{10}T[0-9:.]+Z( +[0-9]+)?/TIME/g; s/[0-9.]+ (ms|s|[KM]iB)\b/AMOUNT/g; s/ +/ /g
        s/(xid:|transaction |undo-)[0-9]+/\1XID/g; s/ \(limit: AMOUNT\)//'
}

# prints_as_in_readme N: $out is just what the README shows for its Nth block, if it shows anything.
# Only the end may be cut there, by a line "...".
prints_as_in_readme() {
    local shown got
    shown=$(readme_output "$1" | without_what_varies)
    got=$(without_what_varies <<<"${out-}")
    if [[ $shown = *$'\n...' ]]; then
        shown=${shown%...}
        got=${got:0:${#shown}}
    fi
    test -z "$shown" || is "$got" "$shown" '... prints what the README shows' || diag "$out"
}
