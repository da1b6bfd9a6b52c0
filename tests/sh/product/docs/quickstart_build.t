#!/bin/bash
# tier: full
# The quickstart's build is quiet, shows why it has failed, and leaves no files of root's. A small
# Makefile stands in for the real one, since a test mustn't compile.
. "$(dirname "$0")/../../lib.sh"
need_root

mkdir -p "$T/checkout/tools" && cd "$T/checkout" || exit
cp "$top"/tools/{quickstart-build,install-packages}.sh tools
printf 'all:\n\t@seq 1000; mkdir -p build/obj; touch build/obj/a.o; test ! -e broken\n' >Makefile
chown -R nobody: .
build() { env -u MAKEFLAGS tools/quickstart-build.sh build make; }

run build
is "$code $(wc -l <<<"$out")" '0 3' 'each step has a line'
ok '... and the log has the rest' grep -qx 500 build/quickstart.log
outputs "... no file is root's" '' find . -user root

rm -r build && touch broken && chown nobody broken
fails 1 ' 1000.*Error 1.*build/quickstart.log' "a failure shows the log's end" build
unlike "$err" ' 500' '... but not all of it'
outputs "... and no file is root's" '' find . -user root
fails 1 'sudo make quickstart' 'others are told to use sudo' \
    as_nobody "$PWD/tools/quickstart-build.sh" build
done_testing
