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
