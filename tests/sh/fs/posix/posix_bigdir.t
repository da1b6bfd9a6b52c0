#!/bin/bash
# tier: full
# A directory with many entries: POSIX_ENTRIES (20,000; the design says a million).
# shellcheck disable=SC2016,SC2317 # perl has variables too; functions are called through ok
. "$(dirname "$0")/../../lib.sh"
need_mounts
need perl

n=${POSIX_ENTRIES:-20000}
v=$T/v m=$T/m
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
mkdir "$m/d"
cd "$m/d" || bail 'no directory'

fill() { perl -e 'for (1 .. shift) { open my $f, ">", sprintf "f%07d", $_ or die "$_: $!" }' "$n"; }
count() { find . -mindepth 1 -printf . | wc -c; }

ok "$n files are made" fill
is "$(count)" "$n" 'each is listed'
is "$(find . -mindepth 1 -printf '%f\n' | sort -u | wc -l)" "$n" '... once'
is "$(stat -c %h .)" 2 'files are no links of the directory'
ok 'any of them is found' perl -e '
    for (1 .. 5000) {
        my $f = sprintf "f%07d", 1 + int rand $ARGV[0];
        -f $f or die "$f: $!";
        -e "x$f" and die "x$f is there";
    }' "$n"
cd /
ok 'the volume is mounted anew' umount_vol "$m"
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
cd "$m/d" || bail 'no directory'
is "$(count)" "$n" '... with all of them'

# Every third goes while the directory is read, and others come; each is seen once.
run perl -e '
    my ($n, %seen) = @ARGV;
    opendir my $d, "." or die $!;
    while (defined(my $e = readdir $d)) {
        my ($i) = $e =~ /^f(\d+)$/ or next;
        $seen{$i}++ and die "$e is seen twice";
        $i % 3 or unlink $e or die "$e: $!";
        next if $i % 50;
        open my $f, ">", sprintf "n%07d", $i or die $!;
    }
    print scalar keys %seen;' "$n"
is "$out" "$n" 'each was seen once while others came and went' || diag "$err"
is "$(count)" $((n - n / 3 + n / 50)) '... and the right ones are left'

# Who opens the directory after it has changed sees the change, also when another is in the midst of
# reading it and the kernel keeps what that one has read.
run perl -e '
    mkdir "two" or die $!;
    chdir "two" or die $!;
    sub make { open my $f, ">", $_[0] or die "$_[0]: $!" }
    make("old$_") for 1 .. 4000;
    opendir my $first, "." or die $!;
    readdir $first for 1 .. 3000;
    make("new$_") for 1 .. 300;
    unlink "old$_" or die $! for 1 .. 300;
    opendir my $second, "." or die $!;
    my %seen = (scalar readdir $second, 1);
    1 while defined readdir $first;
    $seen{$_}++ for readdir $second;
    print scalar grep { $seen{"new$_"} && !$seen{"old$_"} } 1 .. 300;'
is "$out" 300 'who begins to read later sees what has changed before' || diag "$err"
cd /
ok 'all of it is removed' rm -r "$m/d"
ok 'the volume is unmounted' umount_vol "$m"
ok '... and in order' pagefs check "$v"

done_testing
