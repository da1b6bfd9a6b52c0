/* Reads files at a point in history from a volume that isn't mounted, by a node in this process. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "fs/client/client.h"
#include "fs/client/point_files.h"
#include "fs/tree/tree.h"
#include "fs/volume/volume.h"

#define LINKS_MAX  40 /* like the kernel's limit */
#define PATH_BYTES 8192

struct here {
    struct pfs_point_files files;
    struct pfs_client *client;
    struct pfs_node *node;
    struct pfs_store *store;
    struct pfs_tree *tree;
};

/* --- paths ------------------------------------------------------------------------------------ */

struct walk {
    struct here *h;
    uint64_t at; /* inode */
    unsigned links;
    char rest[PATH_BYTES]; /* path that remains to be resolved */
};

/* Remove the first name from the rest; false if there is none. */
static bool take_name(struct walk *w, char name[PFS_NAME_MAX + 2])
{
    const char *start = w->rest + strspn(w->rest, "/");
    size_t len = strcspn(start, "/");

    snprintf(name, PFS_NAME_MAX + 2, "%.*s", (int)(len > PFS_NAME_MAX + 1 ? PFS_NAME_MAX + 1 : len),
             start);
    memmove(w->rest, start + len, strlen(start + len) + 1);
    return len > 0;
}

/* Insert a link's target before the rest of the path. */
static int follow_link(struct walk *w, uint64_t dir, uint64_t link)
{
    char target[PFS_SYMLINK_MAX + 1], rest[PATH_BYTES];
    int err = pfs_tree_readlink(w->h->tree, link, target);

    if (err)
        return err;
    if (++w->links > LINKS_MAX)
        return pfs_fail(PFS_ELOOP, "more than %d symbolic links", LINKS_MAX);
    memcpy(rest, w->rest, sizeof(rest));
    if (snprintf(w->rest, sizeof(w->rest), "%s/%s", target, rest) >= (int)sizeof(w->rest))
        return pfs_fail(PFS_ENAMETOOLONG, "a symbolic link makes the path too long");
    w->at = target[0] == '/' ? PFS_ROOT_INO : dir;
    return 0;
}

static int step(struct walk *w, const char *name, bool follow, struct pfs_attr *attr)
{
    const uint64_t dir = w->at;
    /* The ".." of the root is the root. */
    int err = pfs_tree_lookup(w->h->tree, dir, name, attr);

    if (err)
        return err;
    w->at = attr->ino;
    if (S_ISLNK(attr->mode) && (follow || w->rest[strspn(w->rest, "/")]))
        return follow_link(w, dir, attr->ino);
    return 0;
}

static void fill(struct stat *st, const struct pfs_attr *attr)
{
    *st = (struct stat){.st_ino = attr->ino,
                        .st_mode = attr->mode,
                        .st_nlink = attr->nlink,
                        .st_uid = attr->uid,
                        .st_gid = attr->gid,
                        .st_size = (off_t)attr->size,
                        .st_blocks = (blkcnt_t)attr->blocks,
                        .st_mtim = pfs_timespec_of_ns(attr->mtime_ns)};
}

static int open_file(struct pfs_point_files *files, const struct pfs_point_file *dir,
                     const char *path, bool follow, struct pfs_point_file *out)
{
    struct walk w = {.h = (struct here *)files, .at = dir ? dir->st.st_ino : PFS_ROOT_INO};
    char name[PFS_NAME_MAX + 2];
    struct pfs_attr attr;
    int err;

    if (snprintf(w.rest, sizeof(w.rest), "%s", path) >= (int)sizeof(w.rest))
        return pfs_fail(PFS_ENAMETOOLONG, "the path is too long");
    err = pfs_tree_lookup(w.h->tree, w.at, ".", &attr);
    while (!err && take_name(&w, name))
        err = step(&w, name, follow, &attr);
    if (!err) /* a link to the root leaves no name to look up */
        err = pfs_tree_getattr(w.h->tree, w.at, &attr);
    if (err)
        return pfs_fail_errno(pfs_err_errno(err), "%s", path);
    *out = (struct pfs_point_file){.fd = -1};
    fill(&out->st, &attr);
    return 0;
}

/* --- other operations ------------------------------------------------------------------------- */

static void close_file(struct pfs_point_files *files, struct pfs_point_file *file)
{
    struct here *h = (struct here *)files;

    if (file->handle)
        pfs_tree_release(h->tree, file->handle);
}

static int read_file(struct pfs_point_files *files, struct pfs_point_file *file, void *buf,
                     size_t size, uint64_t off, size_t *len_out)
{
    struct here *h = (struct here *)files;
    int err = 0;

    if (!file->handle)
        err = pfs_tree_open_file(h->tree, file->st.st_ino, O_RDONLY, &file->handle);
    return err ? err : pfs_file_read(h->tree, file->handle, buf, size, off, len_out);
}

struct listing {
    pfs_name_cb *cb;
    void *ctx;
    int err;
};

static int on_entry(void *ctx, const char *name, const struct pfs_attr *attr, uint64_t off)
{
    struct listing *l = ctx;

    (void)attr;
    (void)off;
    if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0)
        l->err = l->cb(l->ctx, name);
    return l->err;
}

static int list_names(struct pfs_point_files *files, struct pfs_point_file *file, pfs_name_cb *cb,
                      void *ctx)
{
    struct here *h = (struct here *)files;
    struct listing l = {.cb = cb, .ctx = ctx};
    struct pfs_handle *handle;
    int err = pfs_tree_open_dir(h->tree, file->st.st_ino, &handle);

    if (err)
        return err;
    err = pfs_tree_readdir(h->tree, handle, 0, false, on_entry, &l);
    pfs_tree_release(h->tree, handle);
    return l.err ? l.err : err;
}

static int read_link(struct pfs_point_files *files, struct pfs_point_file *file, char *buf,
                     size_t size)
{
    struct here *h = (struct here *)files;
    char target[PFS_SYMLINK_MAX + 1];
    int err = pfs_tree_readlink(h->tree, file->st.st_ino, target);

    if (!err)
        snprintf(buf, size, "%s", target);
    return err;
}

static void destroy(struct pfs_point_files *files)
{
    struct here *h = (struct here *)files;

    if (h->tree)
        pfs_tree_close(h->tree);
    if (h->store)
        pfs_volume_put(h->node->volume, h->store);
    pfs_client_close(h->client);
    free(h);
}

static int open_point(struct here *h, const char *text)
{
    struct pfs_tree_config config = {.atime = PFS_ATIME_NOATIME};
    struct pfs_point point;
    int err = pfs_point_resolve(h->node->volume, text, &point);

    if (err)
        return err;
    if (point.lsn == PFS_LSN_MAX && !h->node->served) /* there, a head is only its writer's */
        err = pfs_volume_branch(h->node->volume, point.branch, &h->store);
    else
        err = pfs_volume_at(h->node->volume, point.branch, point.lsn, &h->store);
    if (err) {
        h->store = NULL;
        return err;
    }
    config.store = h->store;
    config.branch_id = point.branch;
    config.name_seed = pfs_volume_dir_info(h->node->volume_dir)->name_seed;
    pfs_volume_set_cut(h->node->volume, &point, &config);
    err = pfs_tree_open(&config, &h->tree);
    if (err)
        h->tree = NULL;
    return err;
}

static int open_here(const char *volume, const char *point, struct pfs_point_files **out)
{
    static const struct pfs_point_files_ops ops = {open_file,  close_file, read_file,
                                                   list_names, read_link,  destroy};
    struct here *h = calloc(1, sizeof(*h));
    int err;

    if (!h)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    h->files.ops = &ops;
    if (!(err = pfs_client_open(volume, &h->client)) &&
        !(err = pfs_client_node(h->client, &h->node)))
        err = open_point(h, point);
    if (err)
        destroy(&h->files);
    else
        *out = &h->files;
    return err;
}

int pfs_point_files_open(const char *volume, const char *point, struct pfs_point_files **out)
{
    char holder[512];
    bool mounted;
    int err = pfs_client_mounted(volume, holder, sizeof(holder), &mounted);

    if (err)
        return err;
    return mounted ? pfs_point_files_open_mounted(volume, point, out)
                   : open_here(volume, point, out);
}
