#include "fs/node/leave_safekeepers.h"

#include "base/failpoint.h"
#include "base/uuid.h"
#include "consensus/client/salvage.h"
#include "fs/node/absent_branches.h"
#include "fs/node/tls_files.h"
#include "fs/store/manifest.h"
#include "fs/volume/volume_dir.h"

#define TRIES 10

static int fail_without_quorum(const char *place, const char *missing)
{
    return pfs_fail(PFS_EBUSY,
                    "%s can't leave its safekeepers, since most of them don't answer, and may have "
                    "its last commits (%s). Start them",
                    place, missing);
}

/* --- a store ---------------------------------------------------------------------------------- */

/* A pageserver that still runs may replace the root meanwhile, but not for long once its journals
 * are sealed. */
int pfs_leave_safekeepers_in_store(struct pfs_objstore *store, struct pfs_recover how)
{
    struct pfs_recovered out;
    int err = PFS_ECHANGED;

    how.leaves = true;
    for (unsigned i = 0; i < TRIES && err == PFS_ECHANGED; i++)
        err = pfs_recover_store(store, &how, &out);
    if (err)
        return err;
    if (*out.no_quorum)
        return fail_without_quorum(store->url, out.no_quorum);
    if (out.lost)
        return pfs_fail(PFS_ECORRUPT,
                        "%s can't leave its safekeepers without losing data. To see what is lost, "
                        "run: pagefs recover --dry-run %s",
                        store->url, pfs_shell_word(store->url).s);
    return out.done && out.detached
               ? 0
               : pfs_fail(PFS_ECHANGED, "%s has changed in the meantime; try again", store->url);
}

/* --- a directory ------------------------------------------------------------------------------ */

/* Seal a branch's journal, and check that the directory has all of it. */
static int seal_branch(struct pfs_salvage *salvage, struct pfs_volume_dir *dir,
                       const struct pfs_branch_ref *ref)
{
    struct pfs_salvage_range range;
    struct pfs_manifest manifest;
    int err = pfs_salvage_choose(salvage, ref->id, true, &range);

    if (!err && !range.complete)
        err = fail_without_quorum(pfs_volume_dir_path(dir), pfs_salvage_state(salvage)->missing);
    if (!err)
        err = pfs_manifest_read(pfs_volume_dir_io(dir),
                                pfs_path("branches/%u", (unsigned)ref->id).s, &manifest);
    if (err)
        return err;
    if (manifest.durable < range.end)
        err = pfs_fail(PFS_ESTALE,
                       "%s lacks commits of branch %s, which another machine has made: use that "
                       "machine's directory",
                       pfs_volume_dir_path(dir), ref->name);
    pfs_manifest_release(&manifest);
    return err;
}

/* Branch 0 is sealed first, so that no branches are added while the others are. */
static int seal_and_forget(struct pfs_salvage *salvage, const char *path)
{
    struct pfs_salvage_range range;
    struct pfs_volume_dir *dir;
    struct pfs_catalog c = {0};
    int err = pfs_volume_dir_open(path, PFS_VOLUME_WRITE, 0, &dir);

    if (err)
        return err;
    err = pfs_volume_dir_catalog(dir, &c);
    if (!err)
        err = pfs_salvage_choose(salvage, 0, true, &range);
    for (unsigned i = 0; i < c.n_branches && !err; i++)
        if (c.branches[i].made && c.branches[i].replicated)
            err = seal_branch(salvage, dir, &c.branches[i]);
    if (!err)
        err = PFS_FAILPOINT("leave-sealed");
    if (!err) {
        pfs_catalog_drop_safekeepers(&c);
        c.generation++;
        err = pfs_catalog_write(pfs_volume_dir_io(dir), &c);
    }
    if (!err) /* nothing reads it any more */
        (void)!pfs_io_remove_tree(pfs_volume_dir_io(dir), "branches/0");
    pfs_catalog_release(&c);
    pfs_volume_dir_close(dir);
    return err;
}

/* Journals that are sealed already can't be fetched by an election. An interrupted attempt has
 * fetched them, or else seal_branch() notices what is missing. */
static int leave(const struct pfs_mount_options *opt, const uint8_t journals[16],
                 const struct pfs_config *members, struct pfs_tls *tls)
{
    const struct pfs_salvage_state *state;
    struct pfs_salvage *salvage;
    int err = pfs_salvage_open(journals, members, &(struct pfs_members){0}, tls, &salvage);

    if (err)
        return err;
    state = pfs_salvage_state(salvage);
    if (!state->quorum)
        err = fail_without_quorum(opt->volume, state->missing);
    if (!err && !state->sealed)
        err = pfs_all_branches_fetch(opt);
    if (!err)
        err = seal_and_forget(salvage, opt->volume);
    pfs_salvage_close(salvage);
    return err;
}

static int find_journals(const char *path, uint8_t journals[16], struct pfs_config *members)
{
    struct pfs_volume_dir *dir;
    struct pfs_catalog c;
    int err = pfs_volume_dir_open(path, PFS_VOLUME_PEEK, 0, &dir);

    if (err)
        return err;
    err = pfs_volume_dir_catalog(dir, &c);
    if (!err) {
        *members = (struct pfs_config){.now = c.safekeepers, .next = c.next_safekeepers};
        pfs_uuid_of_journals(pfs_volume_dir_info(dir)->uuid, c.incarnation, journals);
        pfs_catalog_release(&c);
    }
    pfs_volume_dir_close(dir);
    return err;
}

int pfs_leave_safekeepers_in_dir(const struct pfs_mount_options *opt)
{
    struct pfs_tls_files files;
    struct pfs_config members;
    struct pfs_tls *tls = NULL;
    uint8_t journals[16];
    int err = find_journals(opt->volume, journals, &members);

    if (err || members.now.n == 0)
        return err;
    err = pfs_tls_files_find(opt, opt->volume, &files);
    if (!err)
        err = pfs_tls_files_load(&files, &members.now, &tls);
    pfs_tls_files_release(&files);
    if (!err)
        err = leave(opt, journals, &members, tls);
    pfs_tls_free(tls);
    return err;
}
