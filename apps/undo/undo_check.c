/* Runs the user's --check-command against the temporary copy on which an undo was rehearsed. */
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "apps/undo/undo_stages.h"
#include "base/cancel.h"
#include "base/child.h"
#include "base/percent_code.h"

/* In the command's process. No variable may lead it to the real server instead. */
static const char *point_to_side(void *ctx)
{
    const struct pfs_pg_side *side = ctx;
    const char *user = pfs_pg_sql_user(side->sql);
    const struct pfs_path url =
        pfs_path("postgresql://%s@%s:" PFS_PG_TEMP_PORT "/%s", pfs_url_part(user).s,
                 pfs_url_part(side->branch.own).s, pfs_url_part(side->database).s);

    unsetenv("PGHOSTADDR");
    unsetenv("PGSERVICE");
    const bool failed = setenv("PGHOST", side->branch.own, 1) ||
                        setenv("PGPORT", PFS_PG_TEMP_PORT, 1) || setenv("PGUSER", user, 1) ||
                        setenv("PGDATABASE", side->database, 1) ||
                        setenv("PGSSLMODE", "disable", 1) || setenv("DATABASE_URL", url.s, 1);

    return failed ? "setenv" : NULL;
}

int pfs_undo_run_check_command(struct pfs_undo_job *job)
{
    struct pfs_child command = {.args = PFS_ARGS(job->u->check_command),
                                .in = PFS_CHILD_NULL,
                                .out = STDERR_FILENO, /* ours may have SQL or JSON */
                                .death_signal = SIGTERM,
                                .prepare = point_to_side,
                                .ctx = &job->sides[PFS_UNDO_NOW],
                                .cancelable = true};

    pfs_progress_clear(job->u->progress);
    int err = pfs_child_run(&command);

    if (err)
        return pfs_context(err, "--check-command");
    err = pfs_canceled();
    if (!err && command.status != 0)
        err = pfs_fail(PFS_ENOTSUP, "--check-command has failed on the rehearsal's result");
    pfs_child_release(&command);
    return err;
}
