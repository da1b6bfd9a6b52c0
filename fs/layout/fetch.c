#include "fs/layout/fetch.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/failpoint.h"
#include "base/replace_file.h"
#include "fs/layout/journal_piece.h"
#include "fs/layout/writer.h"
#include "migrate/fs/layout/old_backup.h"

int pfs_fetch_text(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                   struct pfs_buf *out)
{
    int err;

    pfs_buf_init(out, PFS_ROOT_TEXT_MAX);
    err = pfs_obj_get(store, call, name, 0, UINT64_MAX, out, NULL);
    if (err)
        pfs_buf_release(out);
    return err == PFS_ENOENT
               ? pfs_fail(PFS_ENOENT, "%s: %s is missing, though the volume refers to it",
                          store->url, name)
               : err;
}

/* Remove the first line of a change, and set `base` to the tag in it. */
static int take_base(struct pfs_buf *text, char base[PFS_TAG_MAX])
{
    const size_t begin = strlen(PFS_REFS_AFTER);
    const char *all = (const char *)text->data, *eol;
    size_t len;

    *base = '\0';
    if (text->len < begin || memcmp(all, PFS_REFS_AFTER, begin) != 0)
        return 0;
    eol = memchr(all + begin, '\n', text->len - begin);
    len = eol ? (size_t)(eol - all) - begin : 0;
    if (len < PFS_TAG_MAX) { /* the text doesn't end with a NUL */
        memcpy(base, all + begin, len);
        base[len] = '\0';
    }
    if (len == 0 || strspn(base, "0123456789abcdef-") != len || eol + 1 == all + text->len) {
        *base = '\0';
        return pfs_fail(PFS_ECORRUPT, "refs: its first line is damaged, or nothing follows it");
    }
    text->len -= begin + len + 1;
    memmove(text->data, eol + 1, text->len);
    return 0;
}

int pfs_fetch_refs(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *tag,
                   struct pfs_buf *out, char base[PFS_TAG_MAX])
{
    char name[PFS_OBJ_NAME_SIZE];
    int err;

    pfs_object_refs(name, tag);
    err = pfs_fetch_text(store, call, name, out);
    if (!err && (err = take_base(out, base)) != 0)
        pfs_buf_release(out);
    return err;
}

int pfs_fetch_chain(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *tag,
                    struct pfs_buf *out, char base[PFS_TAG_MAX])
{
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_buf change;
    int err = pfs_fetch_refs(store, call, tag, out, base);

    if (err || !*base)
        return err;
    change = *out;
    pfs_object_refs(name, base);
    err = pfs_fetch_text(store, call, name, out);
    if (!err && (err = pfs_buf_add(out, change.data, change.len)) != 0)
        pfs_buf_release(out);
    pfs_buf_release(&change);
    return err;
}

int pfs_fetch_catalog(struct pfs_objstore *store, const struct pfs_obj_call *call,
                      const struct pfs_root *root, struct pfs_catalog *out)
{
    char base[PFS_TAG_MAX];
    struct pfs_buf text;
    int err = pfs_fetch_chain(store, call, root->refs, &text, base);

    if (err)
        return err;
    err = pfs_catalog_parse(text.data, text.len, out);
    pfs_buf_release(&text);
    return err;
}

int pfs_fetch_manifest(struct pfs_objstore *store, const struct pfs_obj_call *call,
                       const struct pfs_root_branch *branch, struct pfs_manifest *out)
{
    char name[PFS_OBJ_NAME_SIZE];
    struct pfs_buf text;
    int err;

    pfs_object_manifest(name, branch->id, branch->manifest);
    err = pfs_fetch_text(store, call, name, &text);
    if (err)
        return err;
    err = pfs_manifest_parse(name, text.data, text.len, out);
    pfs_buf_release(&text);
    if (err || (out->branch_id == branch->id && out->flushed == branch->flushed))
        return err;
    pfs_manifest_release(out);
    return pfs_fail(PFS_ECORRUPT, "%s: %s belongs to another branch or time", store->url, name);
}

int pfs_fetch_make_dir(struct pfs_io *io, const char *name)
{
    int err = io->ops->mkdir(io, name);

    return err == PFS_EEXIST ? 0 : err;
}

static int make_dirs(struct pfs_io *io, const char *dir, bool with_layers)
{
    char name[64];
    int err = 0;

    snprintf(name, sizeof(name), with_layers ? "%s/journal" : "%s", dir);
    err = pfs_io_remove_tree(io, name);
    if (err == PFS_ENOENT)
        err = 0;
    if (!err)
        err = pfs_fetch_make_dir(io, dir);
    snprintf(name, sizeof(name), "%s/layers", dir);
    if (!err)
        err = pfs_fetch_make_dir(io, name);
    snprintf(name, sizeof(name), "%s/journal", dir);
    return err ? err : io->ops->mkdir(io, name);
}

int pfs_fetch_branch(struct pfs_objstore *store, const struct pfs_obj_call *call,
                     const struct pfs_root_branch *branch, const struct pfs_manifest *manifest,
                     bool with_layers, uint32_t segment_bytes, struct pfs_io *io)
{
    struct pfs_segment_id whose = {.branch = branch->id, .size = segment_bytes};
    struct pfs_manifest m = *manifest;
    char dir[32], journal[64];
    int err;

    memcpy(whose.uuid, m.uuid, sizeof(whose.uuid));
    snprintf(dir, sizeof(dir), "branches/%" PRIu32, branch->id);
    snprintf(journal, sizeof(journal), "%s/journal", dir);
    if (branch->tail && branch->tail_end > pfs_root_branch_end(branch))
        return pfs_fail(PFS_ECORRUPT,
                        "%s has lost or damaged commits of branch number %" PRIu32 " after LSN %s. "
                        "If their machine is lost, `pagefs recover` tells what is left",
                        store->url, branch->id, pfs_lsn_print(pfs_root_branch_end(branch)).s);
    err = make_dirs(io, dir, with_layers);
    if (!err)
        err = pfs_pieces_fetch(store, call, &whose, branch, io, journal);
    if (!err)
        err = io->ops->sync_dir(io, dir);
    m.durable = pfs_root_branch_end(branch); /* opening the branch expects journal up to here */
    m.durable_prev = 0;
    return err ? err : pfs_manifest_write(io, dir, &m);
}

int pfs_fetch_volume_with(struct pfs_objstore *store, const struct pfs_obj_call *call,
                          const struct pfs_catalog *catalog, struct pfs_io *io)
{
    struct pfs_buf volume;
    int err = pfs_fetch_text(store, call, PFS_OBJECT_VOLUME, &volume);

    if (err)
        return err;
    err = pfs_catalog_write(io, catalog);
    if (!err)
        err = PFS_FAILPOINT("clone-refs-written");
    if (!err)
        err = pfs_io_replace_file(io, ".", "volume", volume.data, volume.len);
    pfs_buf_release(&volume);
    return err;
}

int pfs_fetch_volume(struct pfs_objstore *store, const struct pfs_obj_call *call,
                     const struct pfs_root *root, struct pfs_io *io)
{
    struct pfs_catalog catalog;
    int err = pfs_fetch_catalog(store, call, root, &catalog);

    if (err)
        return err;
    if (pfs_old_backup_lacks_roles(root, &catalog))
        pfs_catalog_make_copy(&catalog);
    err = pfs_fetch_volume_with(store, call, &catalog, io);
    pfs_catalog_release(&catalog);
    return err;
}
