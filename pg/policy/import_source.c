#include "pg/policy/import_source.h"

#include <errno.h>
#include <string.h>

#include "base/notice.h"
#include "fs/client/compute_mount.h"
#include "fs/postgres/crc32c.h"
#include "pg/cluster/owner.h"
#include "pg/policy/follower_gaps.h"
#include "pg/sql/collations.h"

int pfs_pg_source_mark(const char *data, const char *name, struct pfs_follow_mark *out)
{
    char line[128] = "";
    FILE *f;
    int err = pfs_pg_read_as_owner(data, name, &f);

    if (!err) {
        if (!fgets(line, sizeof(line), f) && ferror(f))
            err = pfs_fail_errno(errno, "%s/%s", data, name);
        fclose(f);
    }
    pfs_follow_mark_parse(line, out);
    return err == PFS_ENOENT ? 0 : err;
}

/* One command may start many servers. */
static void warn_of_gaps(const char *data)
{
    static _Thread_local uint32_t last;
    const struct pfs_path warning = pfs_pg_gaps_warning(data);
    const uint32_t hash = pfs_crc32c(0, warning.s, strlen(warning.s));

    if (*warning.s && hash != last)
        pfs_notice("warning: %s", warning.s);
    last = hash;
}

/* This is checked at each copy's first start, since either machine may have got another C library
 * since the follower was set up, and a copy may run on a third machine. */
static int check_collations(const char *data)
{
    char sample[PATH_MAX] = "";
    FILE *f;
    int err = pfs_pg_read_as_owner(data, PFS_PG_COLLATIONS_FILE, &f);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    if (fread(sample, 1, sizeof(sample) - 1, f) == 0 && ferror(f))
        err = pfs_fail_errno(errno, "%s/" PFS_PG_COLLATIONS_FILE, data);
    fclose(f);
    if (err || !pfs_pg_collations_check(sample))
        return err;
    return pfs_fail(
        PFS_ECHANGED,
        "%s, so queries would miss rows. Use a machine with the source's C library, or "
        "follow with --logical. To accept that from now on, run `pagefs follow --ignore "
        "collations DIR`; for an earlier time, create a branch of it and remove its "
        "data/" PFS_PG_COLLATIONS_FILE,
        pfs_err_message());
}

int pfs_pg_source_leave(const struct pfs_pg_cluster *c)
{
    struct pfs_follow_mark mark;
    int err = pfs_pg_source_mark(c->data, PFS_PG_FOLLOWER_MARK, &mark);

    if (err || !mark.as_of_ns)
        return err;
    if (mark.branch && mark.branch == pfs_client_branch_id(c->data))
        return pfs_fail(
            PFS_EBUSY,
            "this branch follows another server, so no other may run on it: create a branch of it, "
            "or stop following with `pagefs pg promote` or `pagefs unfollow`");
    err = check_collations(c->data);
    if (err)
        return err;
    warn_of_gaps(c->data);
    if (pfs_pg_gaps_read(c->data, "o").has_views)
        err = pfs_pg_append_as_owner(c, PFS_PG_STALE_VIEWS_MARK, "");
    if (!err)
        err = pfs_pg_replace_as_owner(c, PFS_PG_FOLLOWED_MARK, pfs_follow_mark_print(&mark).s);
    if (!err)
        err = pfs_pg_remove_as_owner(c, PFS_PG_COLLATIONS_FILE);
    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_FOLLOWER_MARK);
}
