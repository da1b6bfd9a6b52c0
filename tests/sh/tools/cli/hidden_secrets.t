#!/bin/bash
# tier: full
# No error repeats a secret, wherever a URL or a connection string was put by mistake. In a network
# of its own, so that no attempt leaves the machine.
test -n "${OWN_NETWORK-}" || ! unshare -n true 2>/dev/null ||
    OWN_NETWORK=1 exec unshare -n bash "$0"
. "$(dirname "$0")/../../lib.sh"
need_postgres
test -n "${OWN_NETWORK-}" || skip_all 'needs network namespaces'
mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main && mkdir "$T/other" || bail 'no volume'

misplace() {
    pagefs "$1"
    pagefs status "$1"
    pagefs stauts "$1"
    pagefs status "$T/m" "$1"
    pagefs objstore check "$1"
    pagefs backup restore "$1" "$T/restored"
    pagefs clone "$1" "file://$T/backup"
    pagefs psql -V "$T/m" "$1"
    pagefs import "$1" "$T/m"
    pagefs follow "$1" "$T/m"
    pagefs follow --logical "$1" "$T/m"
    mount.pagefs "$1" "$T/other"
    pagefs-pageserver "$1" --listen 127.0.0.1:1
}

for text in 'https://127.0.0.1:1/container?sv=1&sig=HUSH' s3://KEY:HUSH/HUSH@bucket/prefix \
    postgresql://app:HUSH{,%HUSH,@HUSH,/HUSH,@@HUSH,@HUSH/HUSH}@127.0.0.1:1/shop \
    "host=127.0.0.1 prot=1 password='HUSH HUSH'" \
    'jdbc:postgresql://127.0.0.1:1/shop?password=HUSH'; do
    said=$(misplace "$text" 2>&1)
    like "$said" '\*\*\*' "$text is refused"
    unlike "$said" HUSH '... without its secret'
done
fails 1 '%40' 'a password that breaks its URL gets advice' \
    pagefs import postgresql://app:p@ss@127.0.0.1:1/shop "$T/m"
done_testing
