/* Detects that an object store was rolled back while its volume wasn't mounted here. The local
 * directory may then have the only copy of some commits, so it must not be treated as a cache.
 *
 * The file `last_root` is a copy of the newest root object (root.h) that this directory's writer
 * has stored. It is written before any local data is deleted because that root covers it. A root
 * that only adds journal is skipped, since that journal stays here until a root has it in layers,
 * or its branch is archived. In the latter case the root goes to `last_journal_root`. That file can
 * show that the store is behind, but not that it has diverged: `pagefs recover` starts from a copy
 * of the root, and such a root has no copy in the store.
 *
 *     the store's root   a writer                                 a reader
 *     continues it       goes on as usual                         reads as usual
 *     is behind it       uploads again (publish_resend.c)         reads this directory
 *     has diverged       refuses, and changes neither state       reads the one that was named
 *
 * A volume with safekeepers is never uploaded again from here, since a root that is behind may be
 * a copy of that volume (binding.h). */
#include <stdlib.h>
#include <string.h>

#include "base/human_text.h"
#include "base/log.h"
#include "base/replace_file.h"
#include "fs/layout/new_objects.h"
#include "fs/remote/home_place.h"
#include "fs/remote/remote_impl.h"

#define LAST_ROOT         "last_root"
#define LAST_JOURNAL_ROOT "last_journal_root"

/* --- the file --------------------------------------------------------------------------------- */

/* The caller holds remember_mu. */
static int write_last_root(struct pfs_remote *r, const struct pfs_root *root)
{
    const uint64_t hash = pfs_root_hash_without_journal(root);
    const char *name = hash == r->remembered ? LAST_JOURNAL_ROOT : LAST_ROOT;
    char *text;
    size_t len;
    int err = pfs_root_text(root, &text, &len);

    if (!err) {
        err = pfs_io_replace_file(r->io, ".", name, text, len);
        free(text);
    }
    if (err && !r->cannot_remember)
        pfs_log_warn("remote", "%s/%s can't be updated: %s", r->dir, name, pfs_err_message());
    r->cannot_remember = err != 0;
    if (!err) {
        r->remembered = hash;
        r->remembered_sequence = root->sequence;
    }
    return err;
}

void pfs_remote_remember(struct pfs_remote *r, const struct pfs_root *root)
{
    pthread_mutex_lock(&r->remember_mu);
    if (pfs_root_hash_without_journal(root) != r->remembered)
        (void)write_last_root(r, root);
    pthread_mutex_unlock(&r->remember_mu);
}

int pfs_remote_remember_journal(struct pfs_remote *r)
{
    struct pfs_root root;
    int err = pfs_remote_copy_root(r, &root);

    if (err)
        return err;
    pthread_mutex_lock(&r->remember_mu);
    if (root.sequence > r->remembered_sequence)
        err = write_last_root(r, &root);
    pthread_mutex_unlock(&r->remember_mu);
    pfs_root_release(&root);
    return err;
}

/* *out is all zeros if there is no file, because the directory is new or an older program's. */
static int read_root_file(const char *dir, const char *name, struct pfs_root *out)
{
    struct pfs_io *io;
    void *text;
    size_t len;
    int err = pfs_io_posix_create(dir, &io);

    *out = (struct pfs_root){0};
    if (!err) {
        err = pfs_io_read_file(io, name, PFS_ROOT_TEXT_MAX, &text, &len);
        io->ops->destroy(io);
    }
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    err = pfs_root_parse(name, text, len, out);
    free(text);
    if (err == PFS_ECORRUPT)
        return pfs_context(err,
                           "%s/%s is damaged, so it is unknown whether the store has "
                           "gone back in time. If you know that it hasn't, remove that file",
                           dir, name);
    return err;
}

/* Get the remembered root with which the store's root is to be compared. */
static int read_last_root(const char *dir, const struct pfs_root *stored, struct pfs_root *out)
{
    struct pfs_root later = {0};
    int err = read_root_file(dir, LAST_ROOT, out);

    if (!err)
        err = read_root_file(dir, LAST_JOURNAL_ROOT, &later);
    if (!err && later.sequence > out->sequence &&
        pfs_root_hash_without_journal(&later) == pfs_root_hash_without_journal(out) &&
        pfs_root_compare(stored, &later) != PFS_ROOT_DIVERGED) {
        pfs_root_release(out);
        *out = later;
    } else {
        pfs_root_release(&later);
    }
    return err;
}

/* --- comparing -------------------------------------------------------------------------------- */

/* Without the last root of the last mount, its generation is all that is known. That may show that
 * the store has gone back, but never that it is safe to upload again. */
static enum pfs_root_relation compare(const struct pfs_remote *r, const struct pfs_root *stored,
                                      const struct pfs_root *last)
{
    enum pfs_root_relation relation =
        last->generation ? pfs_root_compare(stored, last) : PFS_ROOT_CONTINUES;

    if (relation == PFS_ROOT_BEHIND &&
        (r->home.generation == 0 || last->generation < r->home.generation))
        relation = PFS_ROOT_DIVERGED;
    if (relation == PFS_ROOT_CONTINUES && stored->generation < r->home.generation)
        relation = PFS_ROOT_DIVERGED;
    if (relation != PFS_ROOT_CONTINUES && pfs_home_has_other_volume(r->dir, stored->uuid))
        return PFS_ROOT_CONTINUES; /* that is an error of its own */
    return relation;
}

/* Whether the user has chosen the store's state with `pagefs recover`: that has made this root,
 * which then describes no writer, or has given the volume new journals. */
static bool was_recovered(const struct pfs_remote *r, const struct pfs_root *stored,
                          const struct pfs_root *last)
{
    if (pfs_root_compare(stored, last) == PFS_ROOT_BEHIND) /* it is from before our last root */
        return false;
    if (stored->writers.last_id && !stored->writer)
        return true;
    return last->generation && stored->binding.incarnation != last->binding.incarnation &&
           !pfs_writer_is_clone(stored) && pfs_home_has_safekeepers(r->dir);
}

static bool may_upload_again(const struct pfs_remote *r, enum pfs_root_relation relation)
{
    return relation == PFS_ROOT_BEHIND && !r->has_moved && !pfs_home_has_safekeepers(r->dir);
}

static struct pfs_path describe(const struct pfs_objstore *store, const struct pfs_root *last)
{
    if (!last->generation)
        return pfs_path("%s has gone back in time: it lacks this machine's last uploads",
                        store->url);
    return pfs_path("%s has gone back in time: it lacks what this machine uploaded up to %.19sZ",
                    store->url, pfs_time(last->written_ns).s);
}

/* --- readers ---------------------------------------------------------------------------------- */

int pfs_remote_check_to_read(struct pfs_remote *r, bool *reads_dir)
{
    enum pfs_root_relation relation;
    struct pfs_root last;
    int err = read_last_root(r->dir, &r->root, &last);

    /* A mount may have stored further roots, and remembered them, since ours was read. */
    if (!err && compare(r, &r->root, &last) != PFS_ROOT_CONTINUES)
        err = pfs_remote_read_root_again(r);
    if (err) {
        pfs_root_release(&last);
        return err;
    }
    relation = compare(r, &r->root, &last);
    r->went_back = relation != PFS_ROOT_CONTINUES && !was_recovered(r, &r->root, &last);
    if (r->went_back) {
        *reads_dir = !r->config.url || may_upload_again(r, relation);
        pfs_log_warn("remote", "%s. Reading the state in %s; see ROLLBACKS in pagefs(7)",
                     describe(r->store, &last).s, *reads_dir ? r->dir : "the store");
    }
    if (r->went_back && *reads_dir && last.generation) {
        pfs_root_release(&r->root);
        r->root = last;
    } else {
        pfs_root_release(&last);
    }
    return 0;
}

bool pfs_remote_reads_without_root(struct pfs_remote *r)
{
    struct pfs_obj_info info;

    if (!r->config.readonly || r->config.url ||
        pfs_obj_head(r->store, NULL, PFS_OBJECT_VOLUME, &info) != PFS_ENOENT ||
        read_root_file(r->dir, LAST_ROOT, &r->root) || !r->root.generation)
        return false;
    pfs_log_warn("remote",
                 "%s holds no volume. Reading the state in %s; see ROLLBACKS in pagefs(7)",
                 r->store->url, r->dir);
    r->went_back = true;
    return true;
}

bool pfs_remote_went_back(const struct pfs_remote *r)
{
    return r && r->went_back;
}

bool pfs_remote_dir_is_ahead(const char *dir, const struct pfs_root *stored)
{
    struct pfs_root last;
    const bool is_ahead = read_last_root(dir, stored, &last) == 0 && last.generation &&
                          strcmp(last.uuid, stored->uuid) == 0 &&
                          pfs_root_compare(stored, &last) != PFS_ROOT_CONTINUES;

    pfs_root_release(&last);
    return is_ahead;
}

void pfs_remote_warn_of_rollback(const char *dir, struct pfs_objstore *store)
{
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root last, stored = {0};

    if (read_root_file(dir, LAST_ROOT, &last) ||
        (last.generation && pfs_root_get(store, NULL, &stored, etag)))
        pfs_log_warn("remote", "it is unknown whether %s has gone back in time: %s", store->url,
                     pfs_err_message());
    else if (pfs_remote_dir_is_ahead(dir, &stored))
        pfs_log_warn("remote", "%s. That is still in %s; see ROLLBACKS in pagefs(7)",
                     describe(store, &last).s, dir);
    pfs_root_release(&last);
    pfs_root_release(&stored);
}

/* --- writers ---------------------------------------------------------------------------------- */

static int refuse(struct pfs_remote *r, const struct pfs_root *last)
{
    const struct pfs_path what = describe(r->store, last), dir = pfs_shell_word(r->dir);

    if (r->home.settled && !r->has_moved) { /* nothing may take the directory for a cache */
        r->home.settled = false;
        if (pfs_home_write(r->io, &r->home))
            pfs_log_warn("remote", "%s/home: %s", r->dir, pfs_err_message());
    }
    if (pfs_home_has_safekeepers(r->dir))
        return pfs_fail(PFS_ESTALE,
                        "%s. Nothing was changed. If it is the volume itself, run `pagefs recover "
                        "--move --local %s %s`. If it is a copy, use --copy instead",
                        what.s, dir.s, pfs_shell_word(r->store->url).s);
    return pfs_fail(PFS_ESTALE,
                    "%s. Uploading that again could overwrite other writes, so both states were "
                    "left as they are. To continue with the store's, run `mv %s %s.kept`. To "
                    "continue with this machine's, see ROLLBACKS in pagefs(7)",
                    what.s, dir.s, dir.s);
}

/* The last mount may have been killed after it had stored a root, and before it had checked it. */
static int check_own_root(struct pfs_remote *r, const struct pfs_obj_call *call,
                          const struct pfs_root *stored, const struct pfs_root *last,
                          enum pfs_store_state *out)
{
    int err = 0;

    if (last->generation == stored->generation && stored->writers.last_id == r->home.writer_id)
        err = pfs_new_objects_check(r->store, call, stored, last);
    *out = err == PFS_ENOENT ? PFS_STORE_LACKS_OBJECTS : PFS_STORE_CURRENT;
    return err == PFS_ENOENT ? 0 : err;
}

/* The root was read before the directory was locked, so a mount that was still ending here may have
 * stored further ones. Errors: PFS_ECHANGED. */
static int check_unchanged(struct pfs_remote *r, const struct pfs_obj_call *call, const char *etag)
{
    struct pfs_obj_info info;
    const int err = pfs_obj_head(r->store, call, PFS_OBJECT_ROOT, &info);

    if (err || strcmp(info.etag, etag) == 0)
        return err;
    return pfs_fail(PFS_ECHANGED, "%s: its root keeps being replaced", r->store->url);
}

int pfs_remote_check_to_write(struct pfs_remote *r, const struct pfs_obj_call *call,
                              const struct pfs_root *stored, const char *etag,
                              struct pfs_root *last, enum pfs_store_state *out)
{
    enum pfs_root_relation relation;
    int err = read_last_root(r->dir, stored, last);

    if (err)
        return err;
    relation = compare(r, stored, last);
    if (relation == PFS_ROOT_CONTINUES) {
        err = check_own_root(r, call, stored, last, out);
        return err || *out == PFS_STORE_CURRENT ? err : check_unchanged(r, call, etag);
    }
    err = check_unchanged(r, call, etag);
    if (err)
        return err;
    if (was_recovered(r, stored, last))
        *out = PFS_STORE_RECOVERED;
    else if (may_upload_again(r, relation))
        *out = PFS_STORE_BEHIND;
    else
        return refuse(r, last);
    return 0;
}

int pfs_remote_claim_root(struct pfs_remote *r, const struct pfs_obj_call *call,
                          const struct pfs_writer *self, enum pfs_store_state state,
                          struct pfs_root *last, struct pfs_root *root, char etag[PFS_OBJ_ETAG_MAX])
{
    if (state != PFS_STORE_BEHIND && state != PFS_STORE_LACKS_OBJECTS)
        return pfs_root_claim(r->store, call, self, root, etag);
    pfs_root_release(&r->intact);
    if (state == PFS_STORE_BEHIND) {
        r->intact = *root;
        *root = *last;
        root->binding = r->intact.binding;
    } else {
        r->intact = *last;
    }
    *last = (struct pfs_root){0};
    return pfs_root_resume(self, root);
}
