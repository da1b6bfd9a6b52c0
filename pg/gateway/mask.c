#include "pg/gateway/mask.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/buf.h"
#include "base/embed.h"
#include "pg/cluster/owner.h"

#define NOT_POPULATED "55000" /* an SQLSTATE */

PFS_EMBED(mask_clean, "pg/gateway/mask_clean.sql");
PFS_EMBED(mask_views, "pg/gateway/mask_views.sql");

/* --- as a superuser --------------------------------------------------------------------------- */

static int clean_cluster(const struct pfs_db_login *l, const char *database)
{
    struct pfs_pg_session *s;
    int err = pfs_db_open_as_admin(l, database, &s);

    if (!err)
        err = pfs_db_run_generated(s, mask_clean, l->role);
    pfs_pg_sql_close(&s);
    return err;
}

/* --- as the role ------------------------------------------------------------------------------ */

/* Without row_security a policy would hide rows from the script; with it, that is an error. */
static int run_script(const struct pfs_db_login *l, const char *database, const char *script)
{
    struct pfs_pg_session *s;
    int err = pfs_db_open_as_role(l, database, &s);

    if (!err && !(err = pfs_pg_sql(s, "set row_security = off", NULL, NULL, 0)) &&
        (err = pfs_pg_sql_script(s, script)))
        err = pfs_context(*pfs_pg_sql_state(s) ? PFS_EINVAL : err, "the mask's script has failed");
    pfs_pg_sql_close(&s);
    return err;
}

/* Run those of the statements that can be by now, and overwrite their first byte. */
static int refresh_some(struct pfs_pg_session *s, const struct pfs_buf *texts, unsigned *left)
{
    *left = 0;
    for (size_t at = 0; at < texts->len; at += strlen((char *)texts->data + at) + 1) {
        char *sql = (char *)texts->data + at;
        const int err = *sql == '-' ? 0 : pfs_pg_sql(s, sql, NULL, NULL, 0);

        if (err && strcmp(pfs_pg_sql_state(s), NOT_POPULATED) != 0)
            return pfs_context(err, "%.200s", sql);
        if (err)
            ++*left;
        else
            *sql = '-';
    }
    return 0;
}

/* All are emptied first. Then one that reads another, even through a function, fails until that has
 * been refreshed, and so never gets its old rows. */
static int refresh_views(struct pfs_pg_session *s)
{
    struct pfs_buf texts;
    unsigned left = UINT_MAX, before;
    int err = pfs_db_query_texts(s, mask_views, "", &texts);

    if (!err)
        err = pfs_db_run_generated(s, mask_views, " with no data");
    while (!err && (before = left) > 0 && !(err = refresh_some(s, &texts, &left)))
        if (left == before)
            err = pfs_context(PFS_EIO, "a materialized view can't be refreshed");
    pfs_buf_release(&texts);
    return err;
}

int pfs_mask_run(const struct pfs_db_login *l, const char *database, const char *script)
{
    struct pfs_pg_session *s = NULL;
    int err = run_script(l, database, script);

    if (err)
        return err;
    if (!(err = clean_cluster(l, database)) && !(err = pfs_db_open_as_role(l, database, &s)) &&
        !(err = refresh_views(s)))
        err = pfs_pg_sql(s, "vacuum (analyze)", NULL, NULL, 0);
    pfs_pg_sql_close(&s);
    return err ? pfs_context(err, "cleaning up after the mask's script") : 0;
}

/* --- files ------------------------------------------------------------------------------------ */

static int remove_below(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st;
    (void)type;
    return ftw->level > 0 && remove(path) != 0 ? -1 : 0;
}

/* Links aren't followed: they may lead to the original's logs. */
static int remove_files(const struct pfs_pg_cluster *c)
{
    static const char *const dirs[] = {"pg_stat", "pg_stat_tmp", "log", "pg_log", NULL};
    int fd, err = pfs_pg_remove_as_owner(c, PFS_PG_SERVER_LOG);

    for (const char *const *dir = dirs; *dir && !err; dir++)
        if (nftw(pfs_path("%s/%s", c->data, *dir).s, remove_below, 8, FTW_DEPTH | FTW_PHYS) != 0 &&
            errno != ENOENT)
            err = pfs_fail_errno(errno, "emptying %s/%s", c->data, *dir);
    fd = open(c->data, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (!err && (fd < 0 || fsync(fd) != 0))
        err = pfs_fail_errno(errno, "%s", c->data);
    pfs_close_quietly(fd);
    return err;
}

/* After anything but a clean shutdown, the last commits might be lost. */
int pfs_mask_finish(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    const int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    if (!err && control.state != PFS_PG_SHUT_DOWN)
        return pfs_fail(PFS_EIO, "the masked server wasn't shut down cleanly");
    return err ? err : pfs_pg_owner_run(c, remove_files);
}
