#include "objstore/cloud/s3_versions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/timetext.h"
#include "objstore/auth/sign.h"
#include "objstore/cloud/bucket_impl.h"
#include "objstore/cloud/xml.h"

#define ROOT         "ListVersionsResult"
#define PAGE_MAX     ((size_t)8 << 20)
#define ENCODED_SIZE ((size_t)3 * PFS_S3_KEY_SIZE)

/* --- one page --------------------------------------------------------------------------------- */

struct page {
    pfs_s3_version_cb *cb;
    void *ctx;
    struct pfs_s3_version entry, last, marker;
    bool more, is_last;
};

static int copy_id(const char *text, char out[PFS_S3_KEY_SIZE])
{
    if (strlen(text) >= PFS_S3_KEY_SIZE)
        return pfs_fail(PFS_EIO, "the list has a version's id that is too long");
    strcpy(out, text);
    return 0;
}

static int end_entry(struct page *p, bool is_deletion)
{
    if (!*p->entry.name || !*p->entry.id || !p->entry.info.modified_ns)
        return pfs_fail(PFS_EIO, "the list has a version without a name, an id or a time");
    p->last = p->entry;
    p->last.is_deletion = is_deletion;
    p->entry = (struct pfs_s3_version){0};
    return p->cb ? p->cb(p->ctx, &p->last) : 0;
}

static int set_field(struct pfs_s3_version *v, const char *field, const char *text)
{
    if (strcmp(field, "Key") == 0)
        return pfs_s3_decode_key(text, v->name, sizeof(v->name));
    if (strcmp(field, "VersionId") == 0)
        return copy_id(text, v->id);
    pfs_s3_set_listed(&v->info, field, text);
    return 0;
}

/* The rest of a path after its first elements, or NULL. */
static const char *below(const char *path, const char *start)
{
    return strncmp(path, start, strlen(start)) == 0 ? path + strlen(start) : NULL;
}

static int on_element(void *ctx, const char *path, const char *text)
{
    struct page *p = ctx;
    const char *field;

    if ((field = below(path, ROOT "/Version/")) || (field = below(path, ROOT "/DeleteMarker/")))
        return set_field(&p->entry, field, text);
    if (strcmp(path, ROOT "/Version") == 0)
        return end_entry(p, false);
    if (strcmp(path, ROOT "/DeleteMarker") == 0)
        return end_entry(p, true);
    if (strcmp(path, ROOT "/NextKeyMarker") == 0)
        return pfs_s3_decode_key(text, p->marker.name, sizeof(p->marker.name));
    if (strcmp(path, ROOT "/NextVersionIdMarker") == 0)
        return copy_id(text, p->marker.id);
    if (strcmp(path, ROOT "/IsTruncated") == 0) {
        p->more = strcmp(text, "true") == 0;
        p->is_last = strcmp(text, "false") == 0;
    }
    return 0;
}

int pfs_s3_versions_parse(const void *xml, size_t len, pfs_s3_version_cb *cb, void *ctx, bool *more,
                          struct pfs_s3_version *last)
{
    struct page p = {.cb = cb, .ctx = ctx};
    const int err = pfs_xml_parse(xml, len, on_element, &p);

    if (err)
        return err;
    /* Ceph doesn't encode its marker, so the last entry's key is used if it is that version. */
    *last = *p.last.name && strcmp(p.last.id, p.marker.id) == 0 ? p.last : p.marker;
    *more = p.more;
    if (p.more == p.is_last || (p.more && !*last->name))
        return pfs_fail(PFS_EIO, "the answer isn't a list of versions");
    return 0;
}

/* --- all pages -------------------------------------------------------------------------------- */

struct listing {
    struct pfs_bucket *s3;
    pfs_s3_version_cb *cb;
    void *ctx;
    struct pfs_buf body;
    struct pfs_s3_version after; /* where the requested page begins; no name: at the start */
    bool has_objects, has_versions;
};

static int check_page(void *ctx, const struct pfs_http_answer *answer)
{
    const struct listing *l = ctx;
    struct pfs_s3_version last;
    bool more;
    const int err = pfs_s3_versions_parse(l->body.data, l->body.len, NULL, NULL, &more, &last);

    (void)answer;
    if (!err && more && !strcmp(last.name, l->after.name) && !strcmp(last.id, l->after.id))
        return pfs_fail(PFS_EIO, "the list of versions doesn't go on");
    return err;
}

static int read_page(struct listing *l, const struct pfs_obj_call *call)
{
    char prefix[ENCODED_SIZE], key[ENCODED_SIZE], id[ENCODED_SIZE], query[4 * ENCODED_SIZE];
    const struct pfs_bucket_request r = {.method = "GET",
                                         .query = query,
                                         .into = &l->body,
                                         .counter = &l->s3->lists,
                                         .check = check_page,
                                         .ctx = l};
    struct pfs_bucket_reply reply;
    int err = pfs_sign_encode(l->s3->url.prefix, 0, prefix, sizeof(prefix));

    if (!err)
        err = pfs_sign_encode(l->after.name, 0, key, sizeof(key));
    if (!err)
        err = pfs_sign_encode(l->after.id, 0, id, sizeof(id));
    if (err)
        return err;
    snprintf(query, sizeof(query),
             "encoding-type=url%s%s&prefix=%s%s%s&versions=", *key ? "&key-marker=" : "", key,
             prefix, *id ? "&version-id-marker=" : "", id);
    l->body.len = 0;
    err = pfs_bucket_call(l->s3, call, &r, &reply);
    if (err || reply.http.status == 200)
        return err;
    err = pfs_bucket_fail(l->s3, &reply);
    return err == PFS_EACCES ? pfs_context(err, "listing versions needs s3:ListBucketVersions")
                             : err;
}

static int pass_on(void *ctx, const struct pfs_s3_version *version)
{
    struct listing *l = ctx;
    const char *name = below(version->name, l->s3->url.prefix);
    struct pfs_s3_version ours = *version;

    if (!name || pfs_obj_name_check(name) != 0)
        return 0;
    l->has_objects = true;
    l->has_versions |= strcmp(version->id, PFS_NO_VERSION_ID) != 0;
    strcpy(ours.name, name);
    return l->cb(l->ctx, &ours);
}

static int read_all_pages(struct listing *l, const struct pfs_obj_call *call)
{
    bool more = true;
    int err = 0;

    pfs_buf_init(&l->body, PAGE_MAX);
    while (!err && more) {
        err = read_page(l, call);
        if (!err)
            err = pfs_s3_versions_parse(l->body.data, l->body.len, pass_on, l, &more, &l->after);
    }
    pfs_buf_release(&l->body);
    return err;
}

int pfs_s3_list_versions(struct pfs_objstore *store, const struct pfs_obj_call *call,
                         pfs_s3_version_cb *cb, void *ctx)
{
    struct listing l = {.s3 = pfs_bucket_of(store), .cb = cb, .ctx = ctx};
    int err;

    if (!store->endpoint)
        return pfs_fail(PFS_ENOTSUP, "a directory keeps no versions of its objects");
    if (l.s3->dialect == &pfs_s3_dialect)
        err = read_all_pages(&l, call);
    else
        err = pfs_cloud_list_versions(store, call, pass_on, &l, &l.has_versions);
    if (!err && l.has_objects && !l.has_versions)
        return pfs_fail(PFS_ENOTSUP,
                        "bucket '%s' has no earlier versions of these objects: versioning was off "
                        "when they were written. For earlier backups, see: pagefs backup "
                        "list STORE",
                        l.s3->url.bucket);
    return err;
}
