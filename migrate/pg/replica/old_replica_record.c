#include "migrate/pg/replica/old_replica_record.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/json_fields.h"
#include "pg/policy/outage.h"
#include "pg/replica/pg_replica.h"

int pfs_old_replica_record_read(const struct pfs_pg_cluster *c, struct pfs_pg_replica_record *out)
{
    struct pfs_pg_outage last = {0};
    struct pfs_path text;
    uint64_t after_ns;
    int ends_idle;
    int err = pfs_pg_mark_read(c, PFS_PG_RENEWAL_MARK, &text);

    if (!err && sscanf(text.s, "%" SCNu64 " %d", &after_ns, &ends_idle) == 2)
        out->renewal = (struct pfs_pg_renewal_options){after_ns, ends_idle != 0};
    if (!err)
        err = pfs_pg_outage_of_last_start(c->data, &last);
    PFS_SET_TEXT(out->owner, pfs_pg_spec_manager(&last.spec));
    if (!err && last.spec.mode == PFS_PG_STANDBY) { /* otherwise it is still the primary's */
        const char *port = pfs_pg_settings_find(&last.settings, "port");

        out->port = port ? (unsigned)atoi(port) : 0;
        out->bindir = last.bindir;
        err = pfs_pg_outage_given(&last, &out->settings);
    }
    pfs_pg_settings_release(&last.settings);
    return err;
}
