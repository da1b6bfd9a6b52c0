#!/bin/bash
# tier: full
# What logical replication doesn't send: a copy refreshes materialized views, and --verify names all
# that it hasn't compared.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 1GB'
# `doubled` reads `total` through a function, and is older than that.
quietly sql "$port" "alter role app superuser; create unlogged table cache as select 1 n;
    create function of_total() returns numeric language plpgsql
        as 'begin return (select sum from public.total); end';
    create materialized view doubled as select 2 * of_total() as sum with no data;
    create materialized view total as select sum(price) from item;
    create materialized view fragile as select 1 / (20 - count(*)) from item;
    refresh materialized view doubled; select lo_from_bytea(7, 'old')"
quietly follow --logical "postgresql://app:$secret@127.0.0.1:$port/postgres" || bail 'no follower'
sql "$port" 'insert into item (price) select generate_series(1, 10);
    create materialized view late as select count(*) from item' && catches_up

views='select * from total, doubled, late'
outputs 'psql has refreshed views' '110|220|20' at main "$views"
fails 1 'has not been populated' "... and no old rows in one that can't be refreshed" \
    at main 'table fragile'
fails 1 'has not been populated' '... nor in any, if the refresh is turned off' \
    pagefs psql --set pagefs.refresh_views=off main -Xc 'table total'

copy=$(free_port)
echo 'local all all trust' >"$T/hba"
start_copy() {
    quietly pagefs pg start dev -p "$copy" --set "unix_socket_directories=$PGSOCKETS" \
        --set "hba_file=$T/hba" &&
        adopt "$(pagefs pg list --json | jq '.. | select(.branch? == "dev") | .pid')"
}
quietly pagefs branch create dev && start_copy
outputs "a branch's server has them, too" '110|220|20' sql "$copy" "$views"
sql "$copy" 'delete from item' && quietly pagefs pg stop dev && start_copy
outputs '... and only its first start refreshes them' '110|220|20' sql "$copy" "$views"
quietly pagefs pg stop dev

prints 4 'not compared: large objects.*public.cache.*unlogged.*public.total.*view.*equal' \
    "--verify names what it hasn't compared" follow --verify

quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
pg_stop "$prod"
done_testing
