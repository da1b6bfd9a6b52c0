#!/bin/bash
# Every link in the documentation leads somewhere.
#
#     links.sh         in the source tree; also the source files and failpoints that pages name
#     links.sh ROOT    in the packages that are installed below ROOT
set -eu
shopt -s nullglob
root=${1-}
if test -n "$root"; then
    cd "$root/usr/share/doc/pagefs"
    manuals=("$root"/usr/share/man/man?/*pagefs*)
    others=("$root"/lib/systemd/system/pagefs*)
else
    cd "$(dirname "$0")/../.."
    manuals=(man/*.[1-9])
    others=(packaging/pagefs*)
fi
pages=(*.md docs/*.md docs/*/*.md examples/*/*.md)

faults=0
fault() {
    echo "$1" >&2
    faults=$((faults + 1))
}

# anchors FILE: of its headings, as GitHub makes them.
anchors() { sed -nE 's/^#+ //p' "$1" | tr '[:upper:] ' '[:lower:]-' | tr -cd 'a-z0-9_\n-'; }

# Like DOCS in the Makefile.
is_installed() { [[ $(realpath --relative-to=. "$1") =~ ^(docs|examples)(/|$)|^[^/]*\.md$ ]]; }

for page in "${pages[@]}"; do
    while IFS='#' read -r target anchor; do
        target=${target:+$(dirname "$page")/$target}
        if test ! -e "${target:-$page}"; then
            fault "$page: a link leads to $target, which isn't there"
        elif ! is_installed "${target:-$page}"; then
            fault "$page: a link leads to $target, which isn't installed with the pages"
        elif test -n "$anchor" && ! anchors "${target:-$page}" | grep -qx -- "$anchor"; then
            fault "$page: ${target:-it} has no heading #$anchor"
        fi
    done < <(grep -oE '\]\([^):]+\)' "$page" | sed 's/^](//; s/)$//')
done

# A manual page is also found under the other names that its section NAME gives it.
known=$(for manual in "${manuals[@]}"; do
    zcat -f "$manual" | awk '$1 == ".Dt" { section = $3 } $0 == ".Sh SYNOPSIS" { exit }
        $1 == ".Nm" && NF > 1 { print $2 "(" section ")" } $0 == ".Sh DESCRIPTION" { exit }'
done)
headings=$(zcat -f "${manuals[@]}" | sed -nE 's/^\.S[hs] //p')

for page in "${pages[@]}" "${manuals[@]}" "${others[@]}"; do
    text=$(zcat -f "$page")
    while read -r name; do
        grep -qxF "$name" <<<"$known" || fault "$page: there is no manual page $name"
    done < <(sed -E 's/Xr ([a-z.-]+) ([1-9])/ \1(\2)/' <<<"$text" |
        grep -oE '[a-z.]*pagefs[a-z-]*\([1-9]\)' | sort -u)
    while read -r name; do
        grep -qxF "$name" <<<"$headings" || fault "$page: no manual page has a section $name"
    done < <(sed -nE 's/^\.Sx (.*[A-Za-z]).*/\1/p' <<<"$text")
    test -n "$root" || continue
    while read -r name; do
        test -e "$root$name" || fault "$page: $name isn't installed"
    done < <(grep -oE '/usr/share/(doc/)?pagefs[a-z/.-]*[a-z]' <<<"$text")
done

if test -z "$root"; then
    files=$(find . \( -name .git -o -name build \) -prune -o -type f -printf '%P\n')
    for page in "${pages[@]}"; do
        # `dir/file.c`, or the end of a path.
        # shellcheck disable=SC2016 # backquotes of Markdown
        while read -r name; do
            grep -qE "(^|/)${name//./\\.}\$" <<<"$files" || fault "$page: there is no $name"
        done < <(grep -v '(new)' "$page" | grep -oE '`[a-z0-9_./-]+\.(c|h|sh|t|py|pml|[578])`' |
            tr -d '`' | sort -u)
    done
    while IFS=: read -r source name; do
        test -e "$name" || fault "$source: there is no $name"
    done < <(grep -roE 'docs/[a-z0-9/-]+\.md' base wal consensus objstore fs pg apps migrate tools \
        tests packaging)
    while read -r name; do
        grep -q "\`$name\`" docs/design/testing.md ||
            fault "docs/design/testing.md lacks the failpoint $name"
    done < <(grep -rhoE 'PFS_FAILPOINT\("[a-z-]+"' base wal consensus objstore fs pg apps \
        migrate tools | cut -d'"' -f2)
fi

test "$faults" = 0 || exit 1
echo "links of $((${#pages[@]} + ${#manuals[@]})) pages: right"
