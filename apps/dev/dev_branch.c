#include "apps/dev/dev_branch.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "apps/cli/moment.h"
#include "apps/dev/dev_database.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/notice.h"
#include "base/timetext.h"
#include "pg/cluster/run_tool.h"
#include "pg/policy/listening.h"

#define FIRST_PORT 5500 /* these are among the ports that `pg start` lets a branch keep */
#define PORTS      500
#define RETIRED_NS (60 * PFS_NS_PER_S) /* until a retired branch expires */
#define DAY_NS     (86400 * PFS_NS_PER_S)

/* --- names ------------------------------------------------------------------------------------ */

struct pfs_path dev_root(const struct dev_project *p, const char *branch)
{
    return pfs_path("%s/branches/%s", p->mount.s, branch);
}

bool dev_branch_exists(const struct dev_project *p, const char *branch)
{
    return pfs_dev_branch_named(&p->catalog, branch) != NULL;
}

int dev_branch_get(const struct dev_project *p, const char *branch, struct pfs_dev_branch *out)
{
    const struct pfs_dev_branch *found = pfs_dev_branch_named(&p->catalog, branch);

    *out = found ? *found : (struct pfs_dev_branch){0};
    return found ? 0 : pfs_fail(PFS_ENOENT, "there is no branch %s", branch);
}

/* --- baselines -------------------------------------------------------------------------------- */

/* A database's baseline is usually its fork, which its parent keeps. But after a reset to its own
 * past, or an upgrade, that parent is an earlier state of the database, which is deleted and
 * pruned. Then the database's branch has a snapshot of the baseline. */
static struct pfs_path baseline_snapshot(uint64_t branch_id)
{
    return pfs_path("baseline~%" PRIu64, branch_id);
}

static bool has_baseline_snapshot(const struct dev_project *p, uint64_t branch_id)
{
    for (size_t i = 0; i < p->catalog.n_snapshots; i++)
        if (strcmp(p->catalog.snapshots[i].name, baseline_snapshot(branch_id).s) == 0)
            return true;
    return false;
}

static int drop_baseline_snapshot(struct dev_project *p, uint64_t branch_id)
{
    return has_baseline_snapshot(p, branch_id)
               ? dev_volume_delete_snapshot(p, baseline_snapshot(branch_id).s)
               : 0;
}

/* The branch that an existing database was given when it was last created, reset or upgraded. */
static const struct pfs_dev_branch *begun_branch(const struct dev_project *p, const char *branch)
{
    const struct pfs_dev_record *record = dev_record_named(p, branch);
    const struct pfs_dev_branch *begun =
        record ? pfs_dev_branch_by_id(&p->catalog, record->begun_id) : NULL;

    return begun ? begun : pfs_dev_branch_named(&p->catalog, branch);
}

int dev_baseline_point(const struct dev_project *p, const char *branch, struct pfs_path *point)
{
    const uint64_t id = pfs_dev_branch_named(&p->catalog, branch)->id;
    const struct pfs_dev_branch *begun = begun_branch(p, branch);
    const struct pfs_path name = pfs_dev_name_of(branch);
    int err;

    *point = has_baseline_snapshot(p, id)
                 ? baseline_snapshot(id)
                 : pfs_path("%s@%s", *begun->parent ? begun->parent : branch, begun->fork);
    err = dev_volume_resolve(p, point->s);
    if (err != PFS_ERANGE)
        return err;
    return pfs_fail(err,
                    "the state that %s was reset to is no longer kept. To compare with its present "
                    "data from now on: pagefs dev reset --from %s %s",
                    name.s, pfs_shell_word(name.s).s, pfs_shell_word(name.s).s);
}

/* The branch has just replaced `old_id`. Give it a snapshot of its baseline if it needs one. */
static int pass_baseline(struct dev_project *p, const char *branch, uint64_t old_id, bool keeps_it)
{
    const struct pfs_dev_branch *now = pfs_dev_branch_named(&p->catalog, branch);
    const struct pfs_dev_branch *parent = pfs_dev_branch_by_id(&p->catalog, now->parent_id);
    const struct pfs_path name = baseline_snapshot(now->id);
    struct pfs_path lsn;
    int err = 0;

    if (keeps_it && has_baseline_snapshot(p, old_id)) {
        err = dev_volume_lsn(p, baseline_snapshot(old_id).s, &lsn);
        if (!err)
            err = dev_volume_snapshot(p, name.s, pfs_path("%s@%s", branch, lsn.s).s);
    } else if (!keeps_it && pfs_dev_is_database(now) && parent && parent->line_id == now->line_id) {
        err = dev_volume_snapshot(p, name.s, branch);
    }
    return err ? err : drop_baseline_snapshot(p, old_id);
}

/* --- points ----------------------------------------------------------------------------------- */

struct pfs_path dev_fork_point(const struct pfs_dev_branch *b)
{
    return pfs_path("%s@%s", *b->parent ? b->parent : b->name, b->fork);
}

/* An import stores its metadata last. */
bool dev_has_import(const struct dev_project *p)
{
    return pfs_exists(dev_root(p, PFS_DEV_IMPORTED).s, PFS_DEV_METADATA_FILE);
}

static bool had_import_at(const struct dev_project *p, const char *point)
{
    const struct pfs_path file = pfs_path("%s:" PFS_DEV_METADATA_FILE, point);
    char line[8];

    return pfs_pg_tool_last_line(NULL, PFS_ARGS(PFS_SELF, "cat", "-V", p->place.volume, file.s),
                                 line, sizeof(line));
}

int dev_check_origin(const struct dev_project *p, const char *point)
{
    int err;

    if (!dev_has_import(p))
        return pfs_fail(PFS_ENOENT, "no import is complete yet: run `pagefs dev init DUMP`");
    err = dev_volume_resolve(p, point);
    if (err)
        return err;
    if (!had_import_at(p, point))
        return pfs_fail(PFS_ENOENT, "there was no database at %s: choose a time after the import",
                        pfs_dev_name_of(point).s);
    return 0;
}

/* Parse "-10min" or an absolute time. False for a transaction or an LSN. */
static bool parse_time(const char *text, uint64_t now_ns, uint64_t *time_ns)
{
    uint64_t age_ns;

    if (*text == '-' && pfs_duration_parse(text + 1, 0, &age_ns) == 0) {
        *time_ns = now_ns - pfs_min64(age_ns, now_ns);
        return true;
    }
    return pfs_time_parse(text, time_ns) == 0;
}

int dev_point_across_resets(const struct dev_project *p, struct pfs_path *point)
{
    const char *at = strchrnul(point->s, '@');
    const struct pfs_path branch = pfs_path("%.*s", (int)(at - point->s), point->s);
    const struct pfs_dev_branch *now = pfs_dev_branch_named(&p->catalog, branch.s), *then;
    uint64_t ns;

    /* Only a time before this branch was made can lead to another one. */
    if (!now || !*at || !parse_time(at + 1, pfs_wall_ns(), &ns) || ns >= now->created_ns)
        return 0;
    then = pfs_dev_branch_at(&p->catalog, &p->state, now->line_id, ns);
    if (!then)
        return pfs_fail(PFS_ERANGE,
                        "%s was reset after %s, and its data of that time is no longer kept: "
                        "`pagefs dev list` shows what is",
                        pfs_dev_name_of(branch.s).s, pfs_time_print(ns).s);
    *point = pfs_path("%s@%s", then->name, pfs_time_print(ns).s);
    return 0;
}

int dev_past_point(const struct dev_project *p, const char *branch, const char *when,
                   struct pfs_path *point)
{
    const int err =
        cmd_point_plain(p->place.volume, pfs_path("%s@%s", branch, when).s, "", false, point);

    return err ? err : dev_point_across_resets(p, point);
}

/* --- making and replacing --------------------------------------------------------------------- */

static bool is_reserved(const struct dev_project *p, unsigned port)
{
    for (size_t i = 0; i < p->catalog.n_branches; i++)
        if (p->catalog.branches[i].port == port)
            return true;
    return false;
}

/* Each project begins at another port, so that few want the same ones. 0: none is free. */
static unsigned new_port(const struct dev_project *p)
{
    const unsigned start = (unsigned)(pfs_checksum(p->dir.s, strlen(p->dir.s)) % PORTS);

    for (unsigned i = 0; i < PORTS; i++) {
        const unsigned port = FIRST_PORT + (start + i) % PORTS;

        if (!is_reserved(p, port) && !pfs_pg_port_is_bound(port))
            return port;
    }
    return 0;
}

int dev_branch_create(struct dev_project *p, const char *branch, const char *from)
{
    int err = dev_check_origin(p, from);

    if (!err)
        err = dev_volume_create(p, branch, from, 0);
    return err ? err : dev_volume_set_port(p, branch, new_port(p));
}

/* A database's past lasts as long as the volume's history, but at least a day, at most a year. */
static uint64_t kept_span_ns(const struct dev_project *p)
{
    struct pfs_dev_retention retention;

    if (dev_volume_retention(p, &retention))
        return DAY_NS;
    return pfs_min64(pfs_max64(retention.keep_ns, DAY_NS), 365 * DAY_NS);
}

/* The old branch ended when the new one began. The catalog forgets that time when the new one is
 * deleted in its turn, and pfs_dev_branch_at() needs it then. */
static int record_reset(const struct dev_project *p, const char *branch, uint64_t old_id,
                        uint64_t begun_id)
{
    const struct pfs_dev_branch *now = pfs_dev_branch_named(&p->catalog, branch);
    struct pfs_dev_record *record = dev_record_of(p, now);

    if (!record) /* as when the import is upgraded */
        return 0;
    *record->origin = '\0';
    record->begun_id = begun_id;
    return pfs_dev_record_add_reset(record, (struct pfs_dev_reset){old_id, now->created_ns});
}

static int replace(struct dev_project *p, const char *branch, const char *from, bool adopts,
                   bool keeps_baseline, struct pfs_path *kept)
{
    struct pfs_dev_branch old;
    int err = dev_branch_get(p, branch, &old);
    const uint64_t begun_id = !err && keeps_baseline ? begun_branch(p, branch)->id : 0;

    if (!err) /* before the server stops, so that a wrong point changes nothing */
        err = dev_check_origin(p, from);
    if (!err)
        err = dev_server_stop(p, branch);
    if (!err)
        err = dev_volume_reset(p, branch, from, adopts, kept);
    if (!err)
        err = dev_volume_expire(p, kept->s, pfs_wall_ns() + kept_span_ns(p));
    if (!err)
        err = record_reset(p, branch, old.id, begun_id);
    return err ? err : pass_baseline(p, branch, old.id, keeps_baseline);
}

int dev_branch_replace(struct dev_project *p, const char *branch, const char *from,
                       struct pfs_path *kept)
{
    return replace(p, branch, from, false, false, kept);
}

int dev_branch_adopt(struct dev_project *p, const char *branch, const char *newer,
                     bool keeps_baseline, struct pfs_path *kept)
{
    return replace(p, branch, newer, true, keeps_baseline, kept);
}

/* --- renaming and removing -------------------------------------------------------------------- */

/* A server knows its files by their path. */
static int rename_stopped(struct dev_project *p, const char *branch, const char *to)
{
    const int err = dev_server_stop(p, branch);

    return err ? err : dev_volume_rename(p, branch, to);
}

int dev_branch_set_aside(struct dev_project *p, const char *branch)
{
    struct pfs_path to;
    unsigned n = 0;
    int err;

    do
        to = pfs_dev_branch_of(pfs_path("%s~%u", pfs_dev_name_of(branch).s, ++n).s);
    while (dev_branch_exists(p, to.s));
    err = rename_stopped(p, branch, to.s);
    if (!err)
        pfs_notice("%s is another git branch now; the database of the earlier one is kept as %s",
                   pfs_dev_name_of(branch).s, pfs_dev_name_of(to.s).s);
    return err;
}

int dev_branch_rename(struct dev_project *p, const char *branch, const char *to)
{
    const int err = dev_branch_exists(p, to) ? dev_branch_set_aside(p, to) : 0;

    return err ? err : rename_stopped(p, branch, to);
}

int dev_branch_drop_snapshots(struct dev_project *p, const char *branch)
{
    struct pfs_dev_catalog all;
    int err = pfs_dev_catalog_copy(&p->catalog, &all);
    const struct pfs_dev_branch *of = pfs_dev_branch_named(&all, branch);

    for (size_t i = 0; !err && of && i < all.n_snapshots; i++)
        if (all.snapshots[i].branch_id == of->id &&
            strcmp(all.snapshots[i].name, baseline_snapshot(of->id).s) != 0)
            err = dev_volume_delete_snapshot(p, all.snapshots[i].name);
    pfs_dev_catalog_release(&all);
    return err;
}

/* The volume deletes it as soon as nothing depends on it. Until then it has a name such as "~17",
 * which no git branch can have. */
static int retire(struct dev_project *p, const char *branch)
{
    struct pfs_dev_branch b;
    struct pfs_path name;
    int err = dev_branch_get(p, branch, &b);

    if (!err)
        err = dev_volume_retire(p, branch, pfs_wall_ns() + RETIRED_NS);
    if (err)
        return err;
    name = pfs_path("~%" PRIu64, b.id);
    if (strcmp(name.s, branch) == 0) /* it was retired before */
        return 0;
    return rename_stopped(p, branch, name.s);
}

int dev_branch_remove(struct dev_project *p, const char *branch)
{
    const struct pfs_dev_branch *found = pfs_dev_branch_named(&p->catalog, branch);
    const uint64_t id = found ? found->id : 0;
    bool is_needed;
    int err;

    assert(strcmp(branch, PFS_DEV_IMPORTED) != 0); /* no database's name leads to it */
    err = dev_server_stop(p, branch);
    if (!err)
        err = dev_branch_drop_snapshots(p, branch);
    if (!err)
        err = drop_baseline_snapshot(p, id);
    if (!err)
        err = dev_volume_is_needed(p, branch, &is_needed);
    if (err)
        return err;
    return is_needed ? retire(p, branch) : dev_volume_delete(p, branch);
}
