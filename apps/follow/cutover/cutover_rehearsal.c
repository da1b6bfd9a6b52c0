/* Compares the follower with its source, and tries the rest of a cut-over on a branch. */
#include <inttypes.h>

#include "apps/follow/cutover/cutover_impl.h"
#include "apps/follow/verify_follower.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "pg/cluster/owner.h"
#include "pg/copy/temp_lifecycle.h"
#include "pg/history/side.h"

#define STOP_S 3600

static int verify(const struct pfs_cutover *c)
{
    const uint64_t rate = c->f->settings.max_rate;
    struct pfs_follower_verdict v = {.out = stderr, .is_for_cutover = true};
    const int err = pfs_follower_verify(c->f, NULL, rate ? rate : PFS_FOLLOW_RATE, &v);

    if (err)
        return err;
    if (v.n_differences || v.n_unchecked)
        return pfs_fail(PFS_ECHANGED,
                        "the follower isn't known to equal its source. If `pagefs status` lists "
                        "the same objects, a cut-over with --no-rehearsal copies or names them; "
                        "otherwise run: pagefs follow --resync %s",
                        pfs_shell_word(c->f->dir.s).s);
    pfs_notice("equal: the schema, and %" PRIu64 " tables with %" PRIu64 " rows", v.n_tables,
               v.n_rows);
    return 0;
}

/* The side runs with production's configuration, as far as a copy can. */
static int start_side(const struct pfs_cutover *c, struct pfs_pg_side *side)
{
    const char *ssl = pfs_pg_settings_find(&c->order->settings, "ssl");
    struct pfs_pg_options o = {.pgdata = "data", .bindir = pfs_follow_bindir(c->f)};
    const struct pfs_pg_place *place = &c->f->place;
    const char *kept = c->order->branch;
    struct pfs_pg_cluster copy;
    int err = pfs_pg_sides_branch(place->volume, PFS_ARGS(kept ? NULL : c->f->branch.s), 1, side);

    if (!err && kept)
        PFS_SET_TEXT(side->branch.root, pfs_path("%s/branches/%s", place->mount, kept).s);
    if (!err)
        err = pfs_pg_cluster_find(side->branch.root, "data", &copy);
    if (!err)
        err = pfs_cutover_install_config(c->f, &copy);
    if (!err)
        err = pfs_pg_remove_as_owner(&copy, PFS_PG_GAPS_FILE);
    if (!err && ssl) /* so that it loads the certificate */
        err = pfs_pg_settings_add(&o.settings, "ssl=%s", ssl);
    if (!err)
        err = pfs_pg_sides_recover(side, 1, &o);
    pfs_pg_settings_release(&o.settings);
    return err;
}

static int try_on_side(struct pfs_cutover *c, uint64_t *copy_ms)
{
    struct pfs_pg_session *local = NULL;
    struct pfs_pg_side side;
    json_t *checksums = json_object();
    int err = start_side(c, &side);

    c->scope.tick = pfs_pg_sides_renew;
    if (!err)
        err = pfs_cutover_connect(c, side.branch.own, &local);
    const uint64_t began_ms = pfs_mono_ms();

    if (!err)
        err = pfs_unstreamed_carry(c, local, checksums);
    if (!err)
        err = pfs_pg_sql_runf(local, "commit");
    *copy_ms = pfs_mono_ms() - began_ms;
    json_decref(checksums);
    pfs_pg_sql_close(&local);
    if (!err && c->order->branch) { /* only a clean shutdown keeps unlogged tables */
        err = pfs_pg_server_end(side.server.pid, SIGINT, STOP_S);
        side.server.pid = 0;
    }
    return pfs_pg_sides_end(&side, 1, err);
}

int pfs_cutover_try(struct pfs_cutover *c, uint64_t *copy_ms)
{
    const char *volume = c->f->place.volume, *kept = c->order->branch;
    int err = verify(c);

    if (!err && kept)
        err = pfs_client_ask_new(volume,
                                 json_pack("{s:s, s:s, s:s}", "op", "branch.create", "name", kept,
                                           "from", c->f->branch.s),
                                 NULL);
    if (err)
        return err;
    err = try_on_side(c, copy_ms);
    const struct pfs_error why = pfs_err_save();

    if (err && kept)
        pfs_temp_retire(volume, kept);
    return pfs_err_restore(err, &why);
}

int pfs_cutover_rehearse(struct pfs_follow *f, const struct pfs_cutover_options *o,
                         uint64_t *copy_ms)
{
    struct pfs_cutover c;
    int err = pfs_follow_check_not_over(f);

    if (err)
        return err;
    err = pfs_cutover_prepare(f, o, &c);
    if (!err)
        err = pfs_cutover_try(&c, copy_ms);
    pfs_cutover_release(&c);
    return err;
}
