#include "objstore/objstore.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "objstore/bucket_url.h"
#include "objstore/bundle.h"
#include "objstore/crypt/keyring_store.h"
#include "objstore/objstore_impl.h"

bool pfs_objstore_is_url(const char *text)
{
    return pfs_cloud_of(text) != PFS_CLOUD_NONE || strncmp(text, "file://", 7) == 0;
}

static int open_by_kind(const char *url, struct pfs_obj_options *o, struct pfs_objstore **out)
{
    if (pfs_cloud_of(url) != PFS_CLOUD_NONE)
        return pfs_obj_bucket_open(url, o, out);
    if (o->as_of_ns)
        return pfs_fail(PFS_EINVAL, "%s: as_of= needs a bucket with versioning", url);
    if (strncmp(url, "file://", 7) == 0)
        return pfs_obj_dir_open(url + 7, o, out);
    if (strstr(url, "://"))
        return pfs_fail(PFS_EINVAL,
                        "%s: an object store must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, "
                        "az://CONTAINER/PREFIX or a directory",
                        url);
    return pfs_obj_dir_open(url, o, out);
}

static int read_secret(const struct pfs_obj_options *o, struct pfs_key_secret *secret)
{
    secret->kind = PFS_SECRET_NONE;
    if (o->key_file)
        return pfs_key_secret_read(o->key_file, secret);
    return o->passphrase_file ? pfs_key_secret_read_passphrase(o->passphrase_file, secret) : 0;
}

int pfs_objstore_open_plain(const char *url, const char *options, struct pfs_objstore **out,
                            struct pfs_key_secret *secret)
{
    struct pfs_obj_options o;
    char *copy = strdup(url);
    int err = copy ? pfs_obj_options_parse(options, &o) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (err) {
        free(copy);
        return err;
    }
    err = read_secret(&o, secret);
    if (!err)
        err = open_by_kind(url, &o, out);
    pfs_obj_options_release(&o);
    if (err) {
        pfs_key_secret_release(secret);
        free(copy);
        return err;
    }
    (*out)->url = copy;
    return 0;
}

int pfs_objstore_open(const char *url, const char *options, struct pfs_objstore **out)
{
    return pfs_objstore_open_watched(url, options, NULL, out);
}

static int open_with_key(const char *url, const char *options, struct pfs_problems *problems,
                         struct pfs_objstore **out)
{
    struct pfs_key_secret secret;
    struct pfs_objstore *plain;
    int err = pfs_objstore_open_plain(url, options, &plain, &secret);

    if (err)
        return err;
    plain->problems = problems;
    if (secret.kind == PFS_SECRET_NONE)
        *out = plain;
    else
        err = pfs_obj_keyring_open(plain, &secret, out);
    pfs_key_secret_release(&secret);
    if (err)
        pfs_objstore_close(plain);
    return err;
}

int pfs_objstore_open_watched(const char *url, const char *options, struct pfs_problems *problems,
                              struct pfs_objstore **out)
{
    struct pfs_path base;
    const uint64_t generation = pfs_bundle_parse_url(url, &base);
    struct pfs_objstore *store;
    int err;

    if (!generation)
        return open_with_key(url, options, problems, out);
    err = open_with_key(base.s, options, problems, &store);
    return err ? err : pfs_bundle_view_open(store, generation, out);
}

void pfs_objstore_close(struct pfs_objstore *store)
{
    char *url;

    if (!store)
        return;
    url = store->url;
    store->ops->destroy(store);
    free(url);
}

int pfs_obj_name_check(const char *name)
{
    size_t len = strlen(name), part = 0;

    if (len == 0 || len > PFS_OBJ_NAME_MAX)
        return pfs_fail(PFS_EINVAL, "an object's name must have 1 to %d bytes, not %zu",
                        PFS_OBJ_NAME_MAX, len);
    if (strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-/") != len)
        return pfs_fail(
            PFS_EINVAL,
            "'%s' isn't a valid name for an object: only letters, digits and ._-/ are allowed",
            name);
    for (size_t i = 0; i <= len; i++) {
        const size_t n = i - part;

        if (name[i] && name[i] != '/')
            continue;
        if (n == 0 || (n == 1 && name[part] == '.') || (n == 2 && !memcmp(name + part, "..", 2)))
            return pfs_fail(PFS_EINVAL,
                            "'%s' isn't a valid name for an object: a part of it is empty, '.' or "
                            "'..'",
                            name);
        part = i + 1;
    }
    return 0;
}

int pfs_obj_canceled(const struct pfs_obj_call *call)
{
    return call->cancel && *call->cancel ? pfs_fail(PFS_ECANCELED, "canceled") : 0;
}

/* --- calls ------------------------------------------------------------------------------------ */

static const struct pfs_obj_call no_call;

/* An empty etag would mean no condition, and one with a line break would add a header. */
static int etag_check(const char *etag)
{
    const char *c = etag;

    while (*c > ' ' && *c < 0x7f)
        c++;
    return *etag && !*c ? 0 : pfs_fail(PFS_EINVAL, "'%s' isn't a valid etag", etag);
}

static int context(const struct pfs_objstore *store, const char *name, int err)
{
    return err ? pfs_context(err, "%s: %s", store->url, name) : 0;
}

int pfs_obj_put(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                const void *data, size_t len, enum pfs_obj_if cond, const char *etag,
                struct pfs_obj_info *info_out)
{
    struct pfs_obj_info info;
    int err = pfs_obj_name_check(name);

    assert((cond == PFS_OBJ_IF_MATCH) == (etag != NULL));
    if (!err && etag)
        err = etag_check(etag);
    if (!err)
        err = store->ops->put(store, call ? call : &no_call, name, data, len, cond, etag,
                              info_out ? info_out : &info);
    return context(store, name, err);
}

int pfs_obj_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info_out)
{
    const size_t before = out->len;
    struct pfs_obj_info info;
    int err = pfs_obj_name_check(name);

    if (!err)
        err = store->ops->get(store, call ? call : &no_call, name, off, len, out,
                              info_out ? info_out : &info);
    if (err)
        out->len = before;
    return context(store, name, err);
}

int pfs_obj_head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                 struct pfs_obj_info *info_out)
{
    int err = pfs_obj_name_check(name);

    if (!err)
        err = store->ops->head(store, call ? call : &no_call, name, info_out);
    return context(store, name, err);
}

int pfs_obj_list(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                 const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    int err = store->ops->list(store, call ? call : &no_call, prefix, after, cb, ctx);

    return err < 0 ? context(store, *prefix ? prefix : "/", err) : err;
}

int pfs_obj_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                   const char *const *names, unsigned n)
{
    int err = 0;

    for (unsigned i = 0; i < n && !err; i++)
        err = pfs_obj_name_check(names[i]);
    if (!err && n > 0)
        err = store->ops->remove(store, call ? call : &no_call, names, n);
    return err ? pfs_context(err, "%s", store->url) : 0;
}

bool pfs_obj_is_denied(int err)
{
    return err == PFS_EACCES || err == PFS_EPERM;
}

void pfs_obj_stats(struct pfs_objstore *store, struct pfs_obj_stats *out)
{
    store->ops->stats(store, out);
}
