#!/bin/bash
# pagefs(5) names each request, and each field that the code puts into JSON, also those that are
# rarely there; a field may instead be a metric in docs/metrics.md.
# json_manual.t compares what commands print with their entry.
set -eu
shopt -s globstar
cd "$(dirname "$0")/../.."

# All sources count, except these, whose JSON no command prints.
stored=(apps/gateway/{token,database/database_record}.c apps/upgrade/upgrade_intent.c
    fs/backup/{clone_lineage,expiry}.c fs/layout/{binding,garbage_list,root}.c
    fs/repair/scrub_directory.c fs/volume/{catalog/catalog_json,volume_dir}.c)
between_programs=(apps/csi/*.c apps/undo/{script_write,undo,undo_model,undo_source}.c
    fs/serve/answers.c objstore/auth/auth_google.c pg/instance/branch_restart.c
    tools/web/web_{operations,project,query}.c)
metrics_and_schemas=(apps/gateway/{database/database_table,openapi}.c)
mapfile -t sources < <(printf '%s\n' \
    {apps,base,consensus,fs,migrate,net,objstore,pg,tools,wal}/**/*.c |
    grep -vxFf <(printf '%s\n' "${stored[@]}" "${between_programs[@]}" "${metrics_and_schemas[@]}"))

# Prints "FILE FIELD" for the words in the calls that make JSON, including the calls of a file's own
# functions that take an object and a field, and for requests in rows like {"branch.list", list, …}.
# The gateway describes its answers itself, in rows from which it makes its OpenAPI file.
from_code() {
    perl -0777 -ne '
        BEGIN {
            @rows = qx(cat apps/gateway/*.c apps/gateway/*/*.c) =~ /\{"\w+", PFS_FIELD_[^}]*/g;
            $described{$_} = 1 for "@rows" =~ /\w+/g;
        }
        @own = /^static [^(]*?(\w+)\(json_t \*\w+, const char \*(?:key|name|field)\b/gm;
        $setters = join "|", qw(json_pack\w* json_object_set\w* pfs_json_set\w* set_number), @own;
        while (/\b(?:$setters)\s*\((.*?)\);/gs) {
            $call = $1;
            while ($call =~ /"([a-z][a-z0-9_]*)"/g) {
                $field = $1;
                print "$ARGV $field\n" unless $described{$field} && $ARGV =~ m{^apps/gateway/};
            }
        }
        print "$ARGV $1\n" while $ARGV =~ m{^fs/api/} &&
            /^    \{"([a-z]+(?:\.[a-z_]+)?)", (?:\w+, \.|\w+,$|\.stream)/gm;
    ' "${sources[@]}" | sort -u
}

# Of the manual all but its sentences.
from_manual() {
    grep -E '^(\.It|\.Va|\.Pq|[{(])' man/pagefs.5 | grep -oE '[a-z][a-z0-9_.]*'
}

# The fields that are metrics, by the prefixes and the rule in pagefs(5).
from_metrics() {
    local prefixes
    prefixes=$(sed -n 's/^\.It .* Ta \(pagefs_.*\)/\1/p' man/pagefs.5 | paste -sd'|')
    sed -nE "s/^\| ($prefixes)(\w+) .*/\2/p" docs/metrics.md |
        sed -E 's/_seconds_total$/_ns/; s/_(lsn|total)$//'
}

missing=$(awk 'NR == FNR { known[$0]; next } !($2 in known)' \
    <(from_manual && from_metrics) <(from_code))
if test -n "$missing"; then
    echo "man/pagefs.5 lacks these fields of JSON. Describe them there, or list the file in $0" >&2
    echo "$missing" >&2
    exit 1
fi
echo "JSON in the manual: right"
