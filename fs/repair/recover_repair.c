/* Repairs layers by key and LSN (repair.h) when no copy has an intact object of the same name. If
 * the repaired layer is identical to the original, it replaces the original's object. Otherwise it
 * needs a new manifest, which takes effect only with the new root. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/path.h"
#include "fs/layout/fetch.h"
#include "fs/repair/recover_impl.h"
#include "fs/repair/repair.h"

static int put_layer(void *ctx, const struct pfs_manifest_layer *l, const void *bytes)
{
    struct recovery *r = ctx;
    char name[256];
    int err;

    pfs_manifest_object_name(name, l->info.branch, l);
    err = pfs_obj_put(r->store, NULL, name, bytes, l->info.size_bytes, PFS_OBJ_ALWAYS, NULL, NULL);
    r->out->put_back += !err;
    return err;
}

static void tell(void *ctx, const char *text)
{
    const struct recovery *r = ctx;

    r->out->repair_failed = true;
    pfs_rec_copy(r, text);
}

/* /var/tmp has more space, but a container may have only /tmp. */
static bool make_scratch(struct pfs_path *dir)
{
    const char *const places[] = {secure_getenv("TMPDIR"), "/var/tmp", "/tmp"};

    for (size_t i = 0; i < sizeof(places) / sizeof(*places); i++) {
        if (!places[i] || !*places[i])
            continue;
        *dir = pfs_path("%s/pagefs-repair.XXXXXX", places[i]);
        if (mkdtemp(dir->s))
            return true;
    }
    return false;
}

static int repair_in_scratch(struct pfs_repair how, struct pfs_manifest *m)
{
    struct pfs_path dir;
    int err;

    if (!make_scratch(&dir)) {
        tell(how.ctx, "no layers can be rebuilt without a temporary directory; set TMPDIR");
        return 0;
    }
    err = pfs_io_posix_create(dir.s, &how.scratch);
    if (!err) {
        err = pfs_repair_branch(&how, m);
        how.scratch->ops->destroy(how.scratch);
    }
    (void)rmdir(dir.s);
    return err;
}

static bool has_lost_pages(const struct pfs_manifest *m)
{
    for (unsigned k = 0; k < m->n_runs; k++)
        for (unsigned i = 0; i < m->runs[k].n_layers; i++)
            if (m->runs[k].layers[i].lost.first.type)
                return true;
    return false;
}

static int repair_branch(struct recovery *r, const struct pfs_repair *how,
                         struct pfs_root_branch *b)
{
    struct pfs_manifest m;
    uint64_t version;
    int err = pfs_fetch_manifest(r->store, NULL, b, &m);

    if (err)
        return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
    version = pfs_manifest_version(&m);
    if (how->scope > PFS_REPAIR_LOST || has_lost_pages(&m))
        err = repair_in_scratch(*how, &m);
    if (!err && pfs_manifest_version(&m) != version) {
        r->has_new_layers = r->other_layers = true;
        err = pfs_rec_put_manifest(r, &m, r->old.sequence + 1, b);
    }
    r->out->has_lost_versions |= has_lost_pages(&m);
    pfs_manifest_release(&m);
    return err;
}

static int repair_branches(struct recovery *r, const struct pfs_catalog *catalog,
                           enum pfs_repair_scope scope)
{
    struct pfs_io *disks[PFS_RECOVER_DISKS_MAX + 2] = {0};
    const struct pfs_repair how = {.volume = &r->volume,
                                   .catalog = catalog,
                                   .home = r->store,
                                   .sources = {.backup = r->how->backup,
                                               .backup_options = r->how->backup_options,
                                               .disks = disks,
                                               .asks_safekeepers = r->how->as != PFS_RECOVER_COPY,
                                               .more_safekeepers = &r->how->safekeepers,
                                               .tls = r->how->tls},
                                   .scope = scope,
                                   .segment_bytes = r->how->segment_bytes,
                                   .put = put_layer,
                                   .failed = tell,
                                   .ctx = r};
    int err = 0;

    for (unsigned i = 0; i < r->n_disks; i++)
        disks[i] = pfs_volume_dir_io(r->disks[i]);
    disks[r->n_disks] = r->how->local;
    for (unsigned i = 0; i < r->old.n_branches && !err; i++)
        err = repair_branch(r, &how, &r->old.branches[i]);
    return err;
}

/* Lost versions of pagefs 0.5 are only found by reading everything. */
static enum pfs_repair_scope choose_scope(const struct recovery *r,
                                          const struct pfs_object_check_result *found)
{
    const bool is_faulty = found->missing + found->damaged + found->given_up > 0;

    if (found->given_up > 0 || (r->how->read_all && (is_faulty || r->how->backup)))
        return PFS_REPAIR_ALL;
    return is_faulty ? PFS_REPAIR_MISSING : PFS_REPAIR_LOST;
}

int pfs_rec_repair(struct recovery *r, const struct pfs_object_check_result *found)
{
    struct pfs_catalog catalog;
    int err = pfs_rec_read_volume(r);

    if (!err)
        err = pfs_fetch_catalog(r->store, NULL, &r->old, &catalog);
    if (err)
        return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
    err = pfs_rec_open_disks(r);
    if (!err)
        err = repair_branches(r, &catalog, choose_scope(r, found));
    pfs_rec_close_disks(r);
    pfs_catalog_release(&catalog);
    return err;
}
