#!/bin/bash
# tier: integration
# A project is backed up and restored, as docs/guides/dev.md says.
. "$(dirname "$0")/../../dev_lib.sh"
developer
store=file://$T/home/backup

quietly dev init shop.dump && url=$(dev up) && me mkdir "$T/home/backup" || bail 'no project'
at "$url" 'insert into orders values (4)' >/dev/null
ok 'a project is backed up while its server runs' me pagefs backup create "$store"
at "$url" 'delete from orders' >/dev/null

volume=$(project_dir)/volume
dev stop && me mv "$volume" "$T/home/old" || bail 'the volume stays'
says 'pagefs-dev\(8\)' 'it is restored' me pagefs backup restore "$store" "$volume"
outputs '... behind the same URL' "$url" dev up
outputs '... with the rows of the backup' 4 at "$url" "$count"
done_testing
