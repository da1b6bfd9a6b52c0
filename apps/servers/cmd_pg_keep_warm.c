/* pagefs pg keep-warm: keep a server's checkpoint recent, so that its branches start at once. */
#include <stdio.h>

#include "apps/follow/follow.h"
#include "apps/servers/cmd_pg.h"
#include "base/human_text.h"
#include "pg/policy/keep_warm.h"
#include "pg/process/pg_place.h"

#define LIMIT_MIN (UINT64_C(64) << 10) /* far more than a checkpoint itself logs */

#define PRICE                                                                                      \
    "While the server is busy, that takes up to one CPU, and its history grows faster.\n"          \
    "With full_page_writes its WAL grows up to twofold; checkpoints wait to keep to that.\n"       \
    "It takes a session and a slot, and logs each checkpoint unless log_checkpoints is off.\n"

static int turn_on(const struct pfs_pg_cluster *c, const char *branch, uint64_t limit_bytes)
{
    struct pfs_pg_server server;
    const bool is_new = !pfs_pg_warm_limit(c, branch);
    const int err = pfs_pg_warm_on(c, branch, &limit_bytes, &server);

    if (err == PFS_EROFS)
        return pfs_context(err, "branch %s can't be written here; run this where its server runs",
                           branch);
    if (err)
        return pfs_context(err, "branch %s can't be kept warm", branch);
    printf("branch %s is kept warm%s, by a checkpoint after each %s of WAL\n", branch,
           server.pid ? "" : " from its next `pagefs pg start` on", pfs_bytes(limit_bytes).s);
    if (is_new)
        fputs(PRICE, stdout);
    return 0;
}

static bool is_standby_follower(const struct pfs_pg_place *p, const struct pfs_pg_cluster *c,
                                const char *branch)
{
    return *pfs_follow_of(p, branch).s && pfs_exists(c->data, PFS_PG_FOLLOWER_MARK) &&
           pfs_exists(c->data, "standby.signal");
}

static int save_for_follower(const struct pfs_pg_cluster *c, const char *branch,
                             uint64_t limit_bytes)
{
    const int err = pfs_pg_warm_save(c, branch, &limit_bytes);

    if (err)
        return pfs_context(err, "branch %s can't be kept warm", branch);
    printf("branch %s is kept warm for `pagefs db create`, without a spare standby: copies of "
           "Postgres 14 to 19 start by lazy redo\n",
           branch);
    return 0;
}

static int turn_off(const struct pfs_pg_cluster *c, const char *branch)
{
    const int err = pfs_pg_warm_off(c, branch);

    if (!err)
        printf("branch %s isn't kept warm\n", branch);
    return err;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const char *volume = NULL, *pgdata = NULL;
    uint64_t limit_bytes = UINT64_MAX;
    bool off = false;
    const struct pfs_option options[] = {
        CMD_VOLUME(&volume),
        CMD_PGDATA(&pgdata),
        {"wal", 0, "SIZE", "WAL between two checkpoints (default: as before, or 256K)",
         .size = &limit_bytes},
        {"off", 0, NULL, "stop keeping it warm", .flag = &off},
        {0}};
    const int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 1, "which branch?");
    const bool has_limit = limit_bytes != UINT64_MAX;
    struct pfs_pg_place place = {0};
    struct pfs_pg_cluster c;
    struct pfs_path root;
    int err;

    if (code >= 0)
        return code;
    if (off && has_limit)
        return cmd_usage_error(cmd, argv, "--off and --wal exclude each other");
    if (limit_bytes < LIMIT_MIN)
        return cmd_usage_error(cmd, argv, "--wal must be at least %s", pfs_bytes(LIMIT_MIN).s);
    if (!has_limit)
        limit_bytes = 0;
    if (!(err = pfs_pg_place_open(volume, &place)) &&
        !(err = pfs_pg_place_root(&place, argv[optind], &root)) &&
        !(err = pfs_pg_cluster_find(root.s, pgdata, &c)))
        err = off ? turn_off(&c, argv[optind])
              : is_standby_follower(&place, &c, argv[optind])
                  ? save_for_follower(&c, argv[optind], limit_bytes)
                  : turn_on(&c, argv[optind], limit_bytes);
    pfs_pg_place_close(&place);
    return err ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

const struct cmd cmd_pg_keep_warm = {
    .name = "pg keep-warm",
    .summary = "let branches of a busy server start at once",
    .usage = "BRANCH [--wal SIZE | --off] [OPTION...]",
    .help = "Have the server on BRANCH run a checkpoint whenever it has written a little WAL,\n"
            "so that a server on a new branch of it has almost nothing to recover. A process\n"
            "in the background does that until the server ends, and `pagefs pg start` starts\n"
            "it again. To fill caches, see `pagefs warm`.\n"
            "\n" PRICE "\n"
            "A follower that is a standby can't run checkpoints. They begin when it is\n"
            "promoted. Until then, its copies rely on lazy redo.\n",
    .exit_codes = "0 done, 1 it can't be kept warm, 2 wrong usage",
    .run = run,
};
