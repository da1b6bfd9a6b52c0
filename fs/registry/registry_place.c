/* Inspects and removes the files or objects of a volume below a prefix. */
#include "base/replace_file.h"
#include "fs/registry/registry_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cancel.h"
#include "fs/layout/fetch.h"
#include "fs/layout/root_move.h"
#include "objstore/crypt/keyring_store.h"

#define TOMBSTONE      "purged"
#define TOMBSTONE_TEXT "The pagefs volume that was here was deleted. No other may be made here.\n"
#define LOCK_POLL_NS   1000000
#define BATCH          1000 /* objects in one request to list or remove */

struct pfs_path pfs_place_name(const struct pfs_registry_entry *e)
{
    char uuid[PFS_UUID_TEXT];

    pfs_uuid_print(e->uuid, uuid);
    return e->is_later ? pfs_path("%s.%s", e->name, uuid) : pfs_path("%s", e->name);
}

bool pfs_place_parse(const char *place, struct pfs_registry_entry *out)
{
    const char *dot = strrchr(place, '.');
    size_t len;

    *out = (struct pfs_registry_entry){0};
    out->is_later = dot && strlen(dot) == PFS_UUID_TEXT && pfs_uuid_parse(dot + 1, out->uuid) == 0;
    len = out->is_later ? (size_t)(dot - place) : strlen(place);
    if (len > PFS_VOLUME_NAME_MAX)
        return false;
    memcpy(out->name, place, len);
    return pfs_volume_name_check(out->name) == 0;
}

void pfs_place_describe(struct pfs_registry_entry *e, const struct pfs_volume_info *info)
{
    memcpy(e->uuid, info->uuid, 16);
    e->state = PFS_REGISTRY_LIVE;
    e->page_size = info->page_size;
    e->created_ns = info->created_ns;
}

const char *pfs_registry_prefix(const struct pfs_registry *r)
{
    return r->prefix;
}

struct pfs_path pfs_registry_place(const struct pfs_registry *r, const struct pfs_registry_entry *e)
{
    return pfs_path("%s/%s", r->prefix, pfs_place_name(e).s);
}

static int make_dir(struct pfs_io *io, const char *name)
{
    const int err = pfs_fetch_make_dir(io, name);

    return err ? err : io->ops->sync_dir(io, ".");
}

int pfs_place_lock(const char *path, struct pfs_io **out)
{
    int err = pfs_io_posix_create(path, out);

    if (err)
        return err;
    while (!err && flock(pfs_io_posix_dirfd(*out), LOCK_EX | LOCK_NB) != 0)
        err = errno == EWOULDBLOCK ? pfs_cancel_sleep(LOCK_POLL_NS)
                                   : pfs_fail_errno(errno, "%s: cannot lock it", path);
    if (err)
        (*out)->ops->destroy(*out);
    return err;
}

/* Others may create the key ring at the same time. */
static int make_store(const struct pfs_registry *r, const char *url)
{
    struct pfs_key_secret secret;
    struct pfs_objstore *plain;
    struct pfs_io *io;
    int err = 0;

    if (r->dir && !(err = pfs_io_posix_create(r->dir, &io))) {
        err = make_dir(io, url + strlen(r->prefix) + 1);
        io->ops->destroy(io);
    }
    if (err || (err = pfs_objstore_open_plain(url, r->options, &plain, &secret)))
        return err;
    plain->problems = r->problems;
    if (secret.kind != PFS_SECRET_NONE)
        err = pfs_obj_keyring_create(plain, &secret);
    if (err && pfs_obj_keyring_get(plain, &(struct pfs_keyring){0}, NULL) == 0)
        err = 0;
    pfs_key_secret_release(&secret);
    pfs_objstore_close(plain);
    return err;
}

int pfs_registry_make_place(const struct pfs_registry *r, const struct pfs_registry_entry *e)
{
    return make_store(r, pfs_registry_place(r, e).s);
}

int pfs_place_open(const struct pfs_registry *r, const char *url, bool make,
                   struct pfs_objstore **out)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    int err = make ? make_store(r, url) : 0;

    if (err || (err = pfs_objstore_open_watched(url, r->options, r->problems, out)))
        return err;
    err = pfs_objstore_check_plain(*out, &call);
    if (err) {
        pfs_objstore_close(*out);
        *out = NULL;
    }
    return err;
}

/* Names can be listed and removed without a key. */
static int open_plain(const struct pfs_registry *r, const char *url, struct pfs_objstore **out)
{
    struct pfs_key_secret secret;
    const int err = pfs_objstore_open_plain(url, r->options, out, &secret);

    if (err)
        return err;
    pfs_key_secret_release(&secret);
    (*out)->problems = r->problems;
    return 0;
}

bool pfs_registry_is_at(const char *url, const char *options)
{
    struct pfs_key_secret secret;
    struct pfs_objstore *plain;
    struct pfs_obj_info info;
    bool yes;

    if (pfs_objstore_open_plain(url, options, &plain, &secret))
        return false;
    yes = pfs_obj_head(plain, NULL, ".registry/volumes", &info) == 0;
    pfs_key_secret_release(&secret);
    pfs_objstore_close(plain);
    return yes;
}

/* --- looking ---------------------------------------------------------------------------------- */

/* Whether a path is this directory, or lies in it. */
static bool is_in(const char *path, const char *dir)
{
    return strcspn(path, "/") == strlen(dir) && strncmp(path, dir, strlen(dir)) == 0;
}

static int note_name(void *ctx, const char *name)
{
    (void)ctx;
    if (is_in(name, ".registry")) /* it is the prefix of other pageservers */
        return 1;
    return *name != '.' && strcmp(name, PFS_KEYRING_NAME) != 0 && strcmp(name, "lost+found") != 0;
}

static int note_object(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    (void)info;
    return note_name(ctx, name);
}

/* Whether the place has this file or object. */
static int has(const struct pfs_registry *r, struct pfs_objstore *plain, const char *name,
               bool *found)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_obj_info info;
    int err;

    if (r->dir)
        return pfs_check_exists(plain->url + (r->dir - r->prefix), name, found);
    err = pfs_obj_head(plain, &call, name, &info);
    *found = !err;
    return err == PFS_ENOENT ? 0 : err;
}

/* Returns 1 if the place isn't empty. */
static int is_used(const struct pfs_registry *r, struct pfs_objstore *plain)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_io *io;
    int result;

    if (r->is_store)
        return pfs_obj_list(plain, &call, "", "", note_object, NULL);
    result = pfs_io_posix_create(plain->url, &io);
    if (result)
        return result;
    result = io->ops->list(io, ".", note_name, NULL);
    io->ops->destroy(io);
    return result;
}

int pfs_place_info(struct pfs_objstore *store, struct pfs_volume_info *info)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_buf text;
    int err = pfs_fetch_text(store, &call, PFS_OBJECT_VOLUME, &text);

    if (err)
        return err;
    err = pfs_volume_dir_parse(store->url, text.data, text.len, info);
    pfs_buf_release(&text);
    return err;
}

/* A root that can't be read is reported when the volume is opened. */
static int find_arriving(struct pfs_objstore *store, bool *is_arriving)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;
    const int err = pfs_root_get(store, &call, &root, etag);

    *is_arriving = !err && pfs_root_move_mark(&root).state == PFS_MOVE_ARRIVING;
    if (!err)
        pfs_root_release(&root);
    return err == PFS_EIO || err == PFS_ECANCELED ? err : 0;
}

int pfs_place_inspect(const struct pfs_registry *r, const struct pfs_registry_entry *entry,
                      enum pfs_place_content *out, struct pfs_volume_info *info)
{
    const struct pfs_path place = pfs_registry_place(r, entry);
    struct pfs_objstore *store;
    bool is_purged = false, is_complete = false, is_arriving = false;
    int used, err = open_plain(r, place.s, &store);

    *out = PFS_HOLDS_NOTHING;
    if (err)
        return err == PFS_ENOENT && r->dir ? 0 : err;
    used = is_used(r, store);
    err = used > 0 ? has(r, store, TOMBSTONE, &is_purged) : used;
    if (!err && used && !is_purged)
        err = has(r, store, r->is_store ? PFS_OBJECT_ROOT : PFS_OBJECT_VOLUME, &is_complete);
    pfs_objstore_close(store);
    if (used > 0)
        *out = is_purged ? PFS_HOLDS_TOMBSTONE : is_complete ? PFS_HOLDS_VOLUME : PFS_HOLDS_OTHER;
    if (err || !is_complete || (err = pfs_place_open(r, place.s, false, &store)))
        return err;
    err = pfs_place_info(store, info);
    if (!err && r->is_store)
        err = find_arriving(store, &is_arriving);
    if (is_arriving) /* it becomes a volume of this prefix when its move is finished */
        *out = PFS_HOLDS_OTHER;
    pfs_objstore_close(store);
    return err;
}

int pfs_registry_has_tombstone(const struct pfs_registry *r, const struct pfs_registry_entry *entry,
                               bool *out)
{
    struct pfs_volume_info info;
    enum pfs_place_content content;
    const int err = pfs_place_inspect(r, entry, &content, &info);

    *out = content == PFS_HOLDS_TOMBSTONE;
    return err;
}

struct walk {
    pfs_io_list_cb *cb;
    void *ctx;
    char place[PFS_OBJ_NAME_MAX + 3];
    unsigned n; /* objects that were listed in that place */
    bool may_skip;
};

/* Returns 1 if it is cheaper to go on behind this place. */
static int note_place(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    const size_t len = strcspn(name, "/");
    struct walk *w = ctx;

    (void)info;
    if (!name[len])
        return 0;
    if (strlen(w->place) == len && strncmp(w->place, name, len) == 0)
        return ++w->n == BATCH / 2 && w->may_skip;
    snprintf(w->place, sizeof(w->place), "%.*s", (int)len, name);
    w->n = 0;
    return w->cb(w->ctx, w->place);
}

int pfs_place_each(const struct pfs_registry *r, pfs_io_list_cb *cb, void *ctx)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct walk w = {.cb = cb, .ctx = ctx};
    struct pfs_path after = {""};
    struct pfs_objstore *plain;
    struct pfs_io *io;
    int err = r->dir ? pfs_io_posix_create(r->dir, &io) : open_plain(r, r->prefix, &plain);

    if (err)
        return err;
    if (r->dir) {
        err = io->ops->list(io, ".", cb, ctx);
        io->ops->destroy(io);
        return err;
    }
    w.may_skip = !plain->seeks_slowly;
    while ((err = pfs_obj_list(plain, &call, "", after.s, note_place, &w)) > 0)
        after = pfs_path("%s/~", w.place);
    pfs_objstore_close(plain);
    return err;
}

/* --- removing --------------------------------------------------------------------------------- */

int pfs_place_remove_tree(struct pfs_io *io, const char *name)
{
    const int err = pfs_io_remove_tree(io, name);

    return err == PFS_ENOENT ? 0 : err;
}

/* Whether a path lies in a directory that a volume or its store makes. */
static bool is_in_own_dir(const char *path)
{
    return is_in(path, "branches") || is_in(path, "readers") ||
           (*path == '.' && !is_in(path, ".registry"));
}

struct batch {
    char names[BATCH][PFS_OBJ_NAME_MAX + 1];
    const char *list[BATCH];
    unsigned n;
};

static int add_to_batch(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct batch *b = ctx;

    (void)info;
    if (strcmp(name, TOMBSTONE) == 0 || (strchr(name, '/') && !is_in_own_dir(name)))
        return 0;
    b->list[b->n] = strcpy(b->names[b->n], name);
    return ++b->n == BATCH;
}

static int remove_objects(struct pfs_objstore *plain, const char *below)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct batch *b = malloc(sizeof(*b));
    int err = b ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    for (int more = 1; more && !err;) {
        b->n = 0;
        more = pfs_obj_list(plain, &call, below, "", add_to_batch, b);
        err = more < 0 ? more : pfs_obj_remove(plain, &call, b->list, b->n);
    }
    free(b);
    return err;
}

static int remove_file(void *io, const char *name)
{
    const int err = pfs_canceled();
    struct stat st;

    if (err || strcmp(name, TOMBSTONE) == 0)
        return err;
    if (fstatat(pfs_io_posix_dirfd(io), name, &st, AT_SYMLINK_NOFOLLOW) != 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", name);
    return S_ISDIR(st.st_mode) && !is_in_own_dir(name) ? 0 : pfs_place_remove_tree(io, name);
}

/* A directory that somebody has mounted without a pageserver stays as it is. */
static int remove_in(const struct pfs_registry *r, const char *path, struct pfs_io *io, bool all,
                     bool leaves_tombstone)
{
    struct pfs_volume_dir *locked;
    const int lock_err =
        r->is_store ? PFS_ENOENT : pfs_volume_dir_open(path, PFS_VOLUME_WRITE, 0, &locked);
    const bool may_be_held = lock_err == PFS_EBUSY || lock_err == PFS_EIO || lock_err == PFS_ENOMEM;
    int err = may_be_held ? lock_err : 0;

    if (!err && leaves_tombstone)
        err = pfs_io_replace_file(io, ".", TOMBSTONE, TOMBSTONE_TEXT, strlen(TOMBSTONE_TEXT));
    if (!err)
        err = all ? io->ops->list(io, ".", remove_file, io) : remove_file(io, "branches");
    if (!lock_err)
        pfs_volume_dir_close(locked);
    return err ? err : io->ops->sync_dir(io, ".");
}

/* A link, as to a volume on another disk, is followed. */
static int remove_files(const struct pfs_registry *r, const struct pfs_registry_entry *e, bool all)
{
    const struct pfs_path path = pfs_path("%s/%s", r->dir, pfs_place_name(e).s);
    struct pfs_io *io;
    int err = pfs_place_lock(path.s, &io);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    err = remove_in(r, path.s, io, all, all && !e->is_later);
    if (!err && all && e->is_later)
        (void)rmdir(path.s);
    io->ops->destroy(io);
    return err == PFS_ENOENT && !pfs_exists(r->dir, pfs_place_name(e).s) ? 0 : err;
}

int pfs_place_remove(const struct pfs_registry *r, const struct pfs_registry_entry *e, bool all)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_objstore *plain;
    int err;

    if (r->dir)
        return remove_files(r, e, all);
    err = open_plain(r, pfs_registry_place(r, e).s, &plain);
    if (err)
        return err;
    if (all && !e->is_later)
        err = pfs_obj_put(plain, &call, TOMBSTONE, TOMBSTONE_TEXT, strlen(TOMBSTONE_TEXT),
                          PFS_OBJ_ALWAYS, NULL, NULL);
    if (!err)
        err = remove_objects(plain, all ? "" : "branches/");
    pfs_objstore_close(plain);
    return err;
}
