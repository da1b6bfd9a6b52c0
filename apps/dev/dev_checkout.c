#include "apps/dev/dev_checkout.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/moment.h"
#include "apps/cli/target.h"
#include "apps/dev/address/dev_address.h"
#include "apps/dev/dev_database.h"
#include "apps/dev/dev_unlogged.h"
#include "apps/dev/git/dev_git.h"
#include "fs/client/locate.h"

/* --- the volume ------------------------------------------------------------------------------- */

static bool volume_was_guessed; /* neither the user nor the working directory has chosen it */
static bool uses_project;       /* the command has asked for a project's volume */

/* Without symbolic links, as volumes are found; "" if it doesn't exist. */
static struct pfs_path resolved(const char *path)
{
    struct pfs_path full;

    return realpath(path, full.s) ? full : (struct pfs_path){""};
}

/* That of the working directory's project; or "". Most machines have none, and needn't run git. */
static struct pfs_path own_volume(void)
{
    const bool has_projects = getenv(DEV_DIR_VARIABLE) || access(dev_projects_dir().s, F_OK) == 0;
    struct dev_project p;

    if (!has_projects || dev_project_find(&p))
        return (struct pfs_path){""};
    return resolved(p.volume.s);
}

static struct pfs_path default_volume(void)
{
    const struct pfs_path volume = own_volume();

    volume_was_guessed = !*volume.s;
    uses_project |= !volume_was_guessed;
    return volume;
}

bool dev_checkout_has_volume(const char *volume)
{
    return strcmp(own_volume().s, volume) == 0;
}

static struct pfs_path project_dir_of(const char *volume)
{
    return resolved(pfs_path("%s/..", volume).s);
}

/* It may be another user's, as under sudo. */
static bool is_of_a_project(const char *volume)
{
    const struct pfs_path dir = project_dir_of(volume);

    if (!*dir.s || strcmp(basename(volume), "volume") != 0)
        return false;
    if (pfs_exists(dir.s, PFS_DEV_STATE_FILE) && pfs_exists(dir.s, "mount"))
        return true;
    /* Release 0.5 kept no state. */
    return strcmp(project_dir_of(dir.s).s, resolved(dev_projects_dir().s).s) == 0;
}

/* --- names ------------------------------------------------------------------------------------ */

static struct pfs_path name_in(const char *point)
{
    return pfs_path("%.*s", (int)strcspn(point, "@"), point);
}

/* The branch that a point is on; NULL if it names none, as a time alone doesn't. */
static const struct pfs_dev_branch *branch_of(const struct pfs_dev_catalog *c, const char *point)
{
    const struct pfs_path name = name_in(point);

    for (size_t i = 0; i < c->n_snapshots; i++)
        if (strcmp(c->snapshots[i].name, name.s) == 0)
            return pfs_dev_branch_by_id(c, c->snapshots[i].branch_id);
    return *name.s ? pfs_dev_branch_named(c, name.s) : NULL;
}

/* fix/login@-5min becomes fix%2Flogin@-5min. What commands have printed stays as it is. */
static struct pfs_path as_stored(const struct dev_project *p, const char *point)
{
    const size_t len = dev_name_length(p, point);
    const struct pfs_path name = pfs_path("%.*s", (int)len, point);

    if (len == 0 || dev_branch_exists(p, name.s))
        return pfs_path("%s", point);
    const struct pfs_path branch = pfs_dev_branch_of(name.s);

    return pfs_path("%s%s", dev_branch_exists(p, branch.s) ? branch.s : name.s, point + len);
}

static struct pfs_path stored_name(const char *volume, const char *name)
{
    struct dev_project p;
    const int err = dev_project_peek(&p, project_dir_of(volume).s);
    const struct pfs_path stored = err ? pfs_path("%s", name) : as_stored(&p, name);

    (void)dev_project_close(&p, err);
    return stored;
}

static struct pfs_path spelled(const char *text)
{
    return uses_project || dev_project_was_opened() ? pfs_dev_names_in(text) : pfs_path("%s", text);
}

/* --- a command's target ----------------------------------------------------------------------- */

struct completion {
    struct pfs_path point;
    struct dev_database db;
    struct pfs_path address;
};

static int find_branch(struct dev_project *p, const char *given, struct completion *c)
{
    struct dev_target checkout;
    int err;

    if (given) {
        c->point = as_stored(p, given);
        const struct pfs_dev_branch *named = branch_of(&p->catalog, c->point.s);

        if (named && *named->name) {
            c->db.branch = pfs_path("%s", named->name);
            return 0;
        }
    }
    err = dev_target_find(p, NULL, &checkout);
    if (!err)
        err = dev_target_provide(p, &checkout, NULL);
    c->db.branch = checkout.branch;
    if (!given)
        c->point = checkout.branch;
    else /* it may name the database that was just created */
        c->point = as_stored(p, given);
    return err;
}

/* If the programs are gone, the command says so, provided that it needs them. */
static int read_choices(const struct dev_project *p, struct dev_database *db)
{
    struct pfs_dev_metadata metadata;
    int err = pfs_dev_metadata_read(dev_root(p, db->branch.s).s, &metadata);

    if (!err)
        err = dev_database_names(p, db->branch.s, &metadata, &db->database, &db->role);
    if (dev_cluster_find(p, db->branch.s, metadata.bindir, &db->at.cluster))
        *db->at.cluster.bindir = '\0';
    pfs_dev_metadata_release(&metadata);
    return err;
}

static int find(const struct cmd_target *target, struct completion *c)
{
    struct dev_project p;
    int err = dev_project_enter(&p);

    if (!err)
        err = find_branch(&p, *target->point, c);
    if (!err && target->needs_server && dev_record_named(&p, c->db.branch.s))
        err = dev_database_start(&p, &c->db);
    else if (!err)
        err = read_choices(&p, &c->db);
    if (!err)
        c->address = dev_address_for_clients(&p);
    return dev_project_close(&p, err);
}

static void fill(const char **variable, const char *value)
{
    if (variable && !*variable && *value)
        *variable = value;
}

/* *c must outlast the variables. */
static int complete_into(const char *volume, struct cmd_target target, struct completion *c)
{
    struct completion found = {0};
    int err;

    if (!dev_checkout_has_volume(volume)) {
        if (*target.point || !volume_was_guessed)
            return 0;
        return pfs_fail(PFS_EINVAL,
                        "which database? %s belongs to `pagefs dev`: run this in its repository, "
                        "as the user who has made it, or name a branch",
                        volume);
    }
    err = find(&target, &found);
    if (err)
        return err;
    *c = found;
    *target.point = c->point.s;
    fill(target.branch, c->db.branch.s);
    fill(target.database, c->db.database.s);
    fill(target.role, c->db.role.s);
    fill(target.bindir, c->db.at.cluster.bindir);
    fill(target.address, c->address.s);
    return 0;
}

static int complete(const char *volume, struct cmd_target target)
{
    static struct completion c;

    return complete_into(volume, target, &c);
}

/* --- points ----------------------------------------------------------------------------------- */

/* Put a branch before a point such as @-5min: the given one, or else what is checked out. */
static int add_branch(const char *volume, const char *given, struct pfs_path *point)
{
    const char *branch = *given ? given : NULL;
    struct completion c;
    const int err = branch ? 0 : complete_into(volume, (struct cmd_target){.point = &branch}, &c);

    if (branch)
        *point = pfs_path("%s%s", branch, point->s);
    return err;
}

/* A named point needs no lock, so that a command which holds it can run others. */
static int translate(const char *volume, const char *text, const char *branch, bool changes,
                     struct pfs_path *out)
{
    struct dev_project p;
    int err = dev_project_peek(&p, project_dir_of(volume).s);

    if (!err)
        err = cmd_point_plain(volume, as_stored(&p, text).s, branch, changes, out);
    if (!err && *out->s == '@')
        err = add_branch(volume, branch, out);
    if (!err && !*branch) /* otherwise the caller wants that branch's own history */
        err = dev_point_across_resets(&p, out);
    return dev_project_close(&p, err);
}

/* An open transaction is no obstacle: the copy then lacks those rows, and says so. */
static int with_unlogged(const char *volume, const char *point, int (*copy)(void *ctx), void *ctx)
{
    const struct pfs_consent consent = {.names = "unlogged", .given = "unlogged"};
    struct dev_source source = {0};
    struct dev_project p;
    int err;

    if (!dev_checkout_has_volume(volume))
        return copy(ctx);
    err = dev_project_enter(&p);
    if (!err)
        err = dev_source_stop(&p, point, &consent, &source);
    if (!err)
        err = copy(ctx);
    return dev_project_close(&p, dev_source_restart(&p, &source, err));
}

void dev_checkout_enable(void)
{
    static const struct cmd_projects projects = {is_of_a_project, complete,      translate,
                                                 stored_name,     with_unlogged, spelled};

    pfs_find_volume_prefer(default_volume);
    cmd_target_use(&projects);
}
