#!/bin/bash
# pagefs(5) names each request, and each field that the code puts into the JSON of a command, also
# those that are rarely there. json_manual.t compares what commands print with their entry.
set -eu
shopt -s globstar
cd "$(dirname "$0")/../.."

# Words in the calls that make JSON, and the requests of rows like {"branch.list", list, ...}.
from_code() {
    perl -0777 -ne '
        while (/\b(json_pack|json_object_set|pfs_json_set|set_number|set_name)\w*\s*\((.*?)\);/gs) {
            $call = $2;
            print "$1\n" while $call =~ /"([a-z][a-z0-9_]*)"/g;
        }
        print "$1\n" while $ARGV =~ m{^fs/api/} &&
            /^    \{"([a-z]+(?:\.[a-z_]+)?)", (?:\w+, \.|\w+,$|\.stream)/gm;
    ' {apps,tools}/**/cmd_*.c tools/{commands,cluster_init,dev_cluster}/*.c \
        apps/{cli,servers,ha}/*.c apps/{gateway,mistakes,rehearse,undo}/commands/*.c \
        fs/{node,api,mount,client}/**/*.c \
        pg/{cluster,policy,replica,instance,copy,import,wake}/*.c \
        consensus/client/{quorum_status,report}.c \
        consensus/safekeeper/safekeeper_report.c | sort -u
}

# Of the manual all but its sentences.
from_manual() {
    grep -E '^(\.It|\.Va|\.Pq|\{)' man/pagefs.5 | grep -oE '[a-z][a-z0-9_.]*' | sort -u
}

missing=$(comm -23 <(from_code) <(from_manual))
if test -n "$missing"; then
    echo "man/pagefs.5 lacks what commands print as JSON:" >&2
    echo "$missing" >&2
    exit 1
fi
echo "JSON in the manual: right"
