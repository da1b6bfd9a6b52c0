/* pagefs pg check-redo: compares a lazy recovery with Postgres' own. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "apps/cli/moment.h"
#include "apps/cli/server_options.h"
#include "base/cancel.h"
#include "fs/client/locate.h"
#include "pg/history/redo_check.h"

enum { IS_PLAIN = 3, DIFFERS };

static int check(char **argv, const char *volume, const struct pfs_pg_options *o)
{
    struct pfs_redo_comparison result = {0};
    struct pfs_path point;
    int err = cmd_point(volume, argv[optind], "", false, &point);

    pfs_cancel_on_signals();
    if (err || (err = pfs_redo_check(volume, point.s, o, &result)))
        return cmd_fail(argv, err == PFS_ENOTSUP ? IS_PLAIN : CMD_FAILED);
    if (result.differences == 0) {
        printf("Both recoveries gave the same %llu pages, in %llu changed files.\n",
               (unsigned long long)result.pages, (unsigned long long)result.files);
        return CMD_OK;
    }
    printf("Differences: %llu. The first: %s.\n"
           "Please report this, and start copies with --set pagefs.lazy_redo=off.\n",
           (unsigned long long)result.differences, result.first.s);
    return DIFFERS;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct cmd_pg_options o = {0};
    char *volume = NULL;
    int code = cmd_pg_read_options(cmd, argc, argv, 1, &o);

    if (code < 0)
        code = pfs_find_volume(o.volume, &volume) ? cmd_fail(argv, CMD_FAILED)
                                                  : check(argv, volume, &o.pg);
    pfs_pg_settings_release(&o.pg.settings);
    free(volume);
    return code;
}

const struct cmd cmd_pg_check_redo = {
    .name = "pg check-redo",
    .points_are_operands = true,
    .summary = "compare a lazy recovery with Postgres' own",
    .usage = "POINT [OPTION...]",
    .help = "Recover the cluster at POINT twice, on temporary branches: lazily, as copies\n"
            "are, and by Postgres alone. Then compare its tables, indexes and transaction\n"
            "state. They may differ only in hints, which are checked. Free space maps and\n"
            "tablespaces aren't compared. The original database isn't changed.\n",
    .exit_codes = "0 they are the same; 1 failed; 2 wrong usage; 3 this state isn't recovered "
                  "lazily; 4 they differ",
    .shared_options = "volume pgdata pg-bindir set",
    .takes_url = true,
    .run = run,
};
