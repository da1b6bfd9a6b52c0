#!/bin/bash
# An import of a cluster that is started as `postgres -D CONFIGDIR`, with its pg_hba.conf there.
# tier: full
. "$(dirname "$0")/../../lib.sh"
need_postgres
need rsync

mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main && pg_init "$T/old" -N --wal-segsize=1 &&
    install -do postgres "$T/etc" && mv "$T"/old/{postgresql,pg_hba,pg_ident}.conf "$T/etc" ||
    bail 'no cluster'
echo "data_directory = '$T/old'" >>"$T/etc/postgresql.conf"
echo '# our rules' | tee -a "$T/etc/pg_hba.conf" >>"$T/etc/pg_ident.conf"
import() { pagefs import "$T/old" "$1" --set "config_file=$T/etc/postgresql.conf"; }

ok 'an import' import "$T/m"
outputs '... has the rules from beside its postgresql.conf' $'# our rules\n# our rules' \
    grep -h 'our rules' "$T"/m/data/{pg_hba,pg_ident}.conf
rm -r "$T/m/data" "$T/etc/pg_hba.conf"
tells 0 'the copy has no pg_hba.conf' '... or says that it has found none' import "$T/m"
umount_vol "$T/m"
done_testing
