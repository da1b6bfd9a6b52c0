/* Learns facts about a cluster from its programs and its control file. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "base/child.h"
#include "base/clock.h"
#include "fs/postgres/wal/pg_wal_reader.h"
#include "pg/cluster/cluster.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"

#define ANSWER_S 30 /* a program that is silent for this long isn't Postgres's */
#define ARGS_MAX 12

static int take_answer(struct pfs_child *child, const char *program, char *text, size_t size)
{
    size_t len = strlen(child->out_text);

    if (child->status > 0 && WIFSIGNALED(child->status))
        return pfs_fail(PFS_EIO, "%s didn't answer: %s", program,
                        sigdescr_np(WTERMSIG(child->status)));
    if (child->status != 0) {
        for (char *at = child->err_text; (at = strchr(at, '\n'));)
            *at = at[1] ? ' ' : '\0';
        return pfs_fail(PFS_EIO, "%s failed: %.600s", program, child->err_text);
    }
    if (len >= size)
        return pfs_fail(PFS_ERANGE, "the output of %s is too long", program);
    len -= len > 0 && child->out_text[len - 1] == '\n';
    snprintf(text, size, "%.*s", (int)len, child->out_text);
    return 0;
}

int pfs_pg_cluster_ask(const struct pfs_pg_cluster *c, char *text, size_t size, const char *program,
                       ...)
{
    /* Postgres looks for its own files next to this path. */
    const struct pfs_path path = pfs_path("%s/%s", c->bindir, program);
    const char *args[ARGS_MAX] = {path.s};
    struct pfs_child child = {.args = args,
                              .dir = "/",
                              .in = PFS_CHILD_NULL,
                              .out = PFS_CHILD_CAPTURE,
                              .err = PFS_CHILD_CAPTURE,
                              .deadline_ns = pfs_mono_ns() + ANSWER_S * PFS_NS_PER_S};
    va_list ap;
    int err;

    va_start(ap, program);
    for (unsigned i = 1; i < ARGS_MAX - 1 && (args[i] = va_arg(ap, char *)); i++) {
    }
    va_end(ap);
    text[0] = '\0';
    if (pfs_pg_owner_start(c, "LC_ALL=C", &child))
        return pfs_context(PFS_EIO, "%s failed", program);
    if (pfs_child_wait(&child))
        return pfs_context(PFS_EIO, "%s didn't answer", program);
    err = take_answer(&child, program, text, size);
    pfs_pg_tool_release(program, &child);
    return err;
}

int pfs_pg_cluster_control_of(const struct pfs_pg_cluster *c, const char *data,
                              enum pfs_pg_control_part need, struct pfs_pg_control *out)
{
    int err;

    pfs_pg_owner_begin(c);
    err = pfs_pg_control_read(data, need, out);
    pfs_pg_owner_end();
    return err;
}

int pfs_pg_cluster_control(const struct pfs_pg_cluster *c, enum pfs_pg_control_part need,
                           struct pfs_pg_control *out)
{
    return pfs_pg_cluster_control_of(c, c->data, need, out);
}

int pfs_pg_cluster_wal_end(const struct pfs_pg_cluster *c, struct pfs_pg_control *control,
                           pfs_lsn *end)
{
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, control);

    if (err)
        return err;
    pfs_pg_owner_begin(c);
    err = pfs_pg_wal_end_of_dir(pfs_path("%s/pg_wal", c->data).s, control, end);
    pfs_pg_owner_end();
    return err;
}

bool pfs_pg_version_is_unknown(const char *root, const char *pgdata)
{
    struct pfs_pg_control control;
    struct pfs_pg_cluster c;

    if (pfs_pg_cluster_find(root, pgdata, &c) ||
        pfs_pg_cluster_control(&c, PFS_PG_CONTROL_HEAD, &control))
        return false;
    return pfs_pg_version_check((unsigned)atoi(c.version), &control) != 0;
}
