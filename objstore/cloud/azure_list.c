/* Lists a container of Azure (List Blobs). A listing can only resume at a marker that Azure has
 * returned, so the names up to the caller's starting point (`after`) must be fetched and skipped.
 *
 * An account with a hierarchical namespace (Data Lake) lists directories as well, and sorts '/'
 * before all other bytes. Its list is collected whole, and then sorted. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "objstore/cloud/bucket_impl.h"
#include "objstore/cloud/xml.h"

#define ROOT        "EnumerationResults"
#define BLOB        ROOT "/Blobs/Blob"
#define PROPERTY    BLOB "/Properties/"
#define PAGE        1000
#define PAGE_MAX    ((size_t)8 << 20)
#define MARKER_SIZE 2048

struct blob {
    char *name; /* heap; without the store's prefix */
    struct pfs_obj_info info;
};

struct listing {
    struct pfs_bucket *b;
    char prefix[PFS_BUCKET_PATH_MAX];
    char marker[MARKER_SIZE], next_marker[MARKER_SIZE];
    struct pfs_buf body;
    struct blob *blobs;              /* heap: those that weren't passed on yet */
    size_t n, n_before;              /* the latter are from earlier pages */
    char last[PFS_OBJ_NAME_MAX + 1]; /* of the earlier pages */
    bool has_end, is_hierarchical;
    /* The entry that is being parsed. */
    char key[PFS_BUCKET_PATH_MAX];
    struct pfs_obj_info info;
    bool is_directory;
};

static void drop_from(struct listing *l, size_t first)
{
    while (l->n > first)
        free(l->blobs[--l->n].name);
}

/* --- one page --------------------------------------------------------------------------------- */

void pfs_azure_set_listed(struct pfs_obj_info *info, const char *property, const char *text)
{
    if (strcmp(property, "Content-Length") == 0)
        pfs_s3_set_listed(info, "Size", text);
    else if (strcmp(property, "Etag") == 0)
        pfs_s3_set_listed(info, "ETag", text);
    else if (strcmp(property, "Last-Modified") == 0)
        info->modified_ns = pfs_http_date_ns(text);
    else if (strcmp(property, "AccessTier") == 0)
        info->is_cold = strcmp(text, "Archive") == 0;
}

static void set_property(struct listing *l, const char *name, const char *text)
{
    pfs_azure_set_listed(&l->info, name, text);
    if (strcmp(name, "ResourceType") == 0) {
        l->is_hierarchical = true;
        l->is_directory = strcmp(text, "directory") == 0;
    }
}

/* Others' names are left out. Azure encodes those that XML can't hold, so they have a '%'. */
static int end_blob(struct listing *l)
{
    struct blob blob = {.info = l->info};
    const char *name;

    if (l->is_directory || strchr(l->key, '%'))
        return 0;
    if (strncmp(l->key, l->prefix, strlen(l->prefix)) != 0)
        return pfs_fail(PFS_EIO, "the list has '%s', which wasn't requested", l->key);
    name = l->key + strlen(l->b->url.prefix);
    if (pfs_obj_name_check(name) != 0)
        return 0;
    blob.name = strdup(name);
    if (!blob.name || pfs_array_grow(&l->blobs, l->n, 1, sizeof(blob))) {
        free(blob.name);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    l->blobs[l->n++] = blob;
    return 0;
}

static int on_element(void *ctx, const char *path, const char *text)
{
    struct listing *l = ctx;

    if (strcmp(path, BLOB "/Name") == 0) {
        snprintf(l->key, sizeof(l->key), "%s", text); /* what is cut was too long for a name */
        l->info = (struct pfs_obj_info){0};
        l->is_directory = false;
    } else if (strncmp(path, PROPERTY, strlen(PROPERTY)) == 0) {
        set_property(l, path + strlen(PROPERTY), text);
    } else if (strcmp(path, BLOB) == 0) {
        return end_blob(l);
    } else if (strcmp(path, ROOT "/NextMarker") == 0) {
        if (strlen(text) >= sizeof(l->next_marker))
            return pfs_fail(PFS_EIO, "the list's marker is too long");
        strcpy(l->next_marker, text);
        l->has_end = true;
    }
    return 0;
}

static int check_page(void *ctx, const struct pfs_http_answer *answer)
{
    struct listing *l = ctx;
    int err;

    (void)answer;
    drop_from(l, l->n_before);
    l->has_end = false;
    err = pfs_xml_parse(l->body.data, l->body.len, on_element, l);
    if (err)
        return err;
    if (!l->has_end || (*l->marker && strcmp(l->marker, l->next_marker) == 0))
        return pfs_fail(PFS_EIO, "the answer isn't a list of objects");
    for (size_t i = 0; i < l->n && !l->is_hierarchical; i++)
        if (strcmp(i > 0 ? l->blobs[i - 1].name : l->last, l->blobs[i].name) >= 0)
            return pfs_fail(PFS_EIO, "the list is out of order at '%s'", l->blobs[i].name);
    return 0;
}

static int read_page(struct listing *l, const struct pfs_obj_call *call)
{
    char marker[3 * MARKER_SIZE], prefix[3 * PFS_BUCKET_PATH_MAX];
    char query[sizeof(marker) + sizeof(prefix) + 100];
    const struct pfs_bucket_request r = {.method = "GET",
                                         .query = query,
                                         .into = &l->body,
                                         .counter = &l->b->lists,
                                         .check = check_page,
                                         .ctx = l};
    struct pfs_bucket_reply reply;
    int err = pfs_sign_encode(l->marker, 0, marker, sizeof(marker));

    if (!err)
        err = pfs_sign_encode(l->prefix, 0, prefix, sizeof(prefix));
    if (err)
        return err;
    snprintf(query, sizeof(query), "comp=list%s%s&maxresults=%d%s%s&restype=container",
             *marker ? "&marker=" : "", marker, PAGE, *prefix ? "&prefix=" : "", prefix);
    l->body.len = 0;
    l->n_before = l->n;
    err = pfs_bucket_call(l->b, call, &r, &reply);
    if (!err && reply.http.status != 200)
        err = pfs_bucket_fail(l->b, &reply);
    strcpy(l->marker, l->next_marker);
    return err;
}

/* --- all pages -------------------------------------------------------------------------------- */

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct blob *)a)->name, ((const struct blob *)b)->name);
}

static int pass_on(struct listing *l, const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    int result = 0;

    if (l->is_hierarchical && l->n > 0)
        qsort(l->blobs, l->n, sizeof(*l->blobs), by_name);
    for (size_t i = 0; i < l->n && !result; i++) {
        struct blob *blob = &l->blobs[i];

        strcpy(l->last, blob->name);
        blob->info.modified_ns = pfs_bucket_our_time(l->b, blob->info.modified_ns);
        if (strcmp(blob->name, after) > 0)
            result = cb(ctx, blob->name, &blob->info);
    }
    drop_from(l, 0);
    return result;
}

int pfs_azure_list(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                   const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    struct listing l = {.b = pfs_bucket_of(store)};
    int result;

    if (strlen(prefix) > PFS_OBJ_NAME_MAX)
        return pfs_fail(PFS_EINVAL, "the prefix is too long");
    snprintf(l.prefix, sizeof(l.prefix), "%s%s", l.b->url.prefix, prefix);
    pfs_buf_init(&l.body, PAGE_MAX);
    do {
        result = read_page(&l, call);
        if (!result && (!l.is_hierarchical || !*l.marker))
            result = pass_on(&l, after, cb, ctx);
    } while (!result && *l.marker);
    drop_from(&l, 0);
    free(l.blobs);
    pfs_buf_release(&l.body);
    return result;
}
