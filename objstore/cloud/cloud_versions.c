/* Lists the versions that Azure and Google keep, in the form of S3's (s3_versions.h).
 *
 *            a version's id   when it began            when it was deleted
 *   Azure    VersionId        that id is a timestamp   not recorded
 *   Google   Generation       see creation_time()      DeletedTime, also if it was replaced
 *
 * Sources: Azure's page "Blob versioning", and the mappers of List Blobs in @azure/storage-blob;
 * Google's pages "List objects" of the XML API, and "Use versioned objects". */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/timetext.h"
#include "objstore/cloud/bucket_impl.h"
#include "objstore/cloud/s3_versions.h"
#include "objstore/cloud/xml.h"

#define PAGE_MAX     ((size_t)8 << 20)
#define MARKER_SIZE  2048
#define YEAR_2010_US UINT64_C(1262304000000000)
#define AZURE_ENTRY  "EnumerationResults/Blobs/Blob"
#define GOOGLE_ENTRY "ListBucketResult/Version"

struct listed_version {
    char id[64];
    struct pfs_obj_info info;
    uint64_t ended_ns; /* 0: it is current, or that isn't known */
    bool has_first_metadata;
};

struct version_listing {
    struct pfs_bucket *b;
    bool is_azure;
    pfs_s3_version_cb *cb;
    void *ctx;
    bool has_versions;
    struct {
        bool are_needed, are_confirmed, are_refuted;
    } generations; /* Google's, as times */

    /* The page, which is parsed twice: to check it, and to take its entries. */
    struct pfs_buf body;
    char marker[MARKER_SIZE], next_marker[MARKER_SIZE];
    bool is_checked, has_end, has_more;
    char key[PFS_S3_KEY_SIZE];
    struct listed_version entry;

    /* The versions of one object, which may span pages. */
    char object[PFS_S3_KEY_SIZE];
    struct listed_version *versions; /* heap */
    size_t n;
};

/* --- one object ------------------------------------------------------------------------------- */

static bool is_same_moment(uint64_t a_ns, uint64_t b_ns)
{
    return (a_ns > b_ns ? a_ns - b_ns : b_ns - a_ns) <= PFS_NS_PER_S;
}

static int newest_first(const void *a, const void *b)
{
    const struct listed_version *x = a, *y = b;

    return (x->info.modified_ns < y->info.modified_ns) -
           (x->info.modified_ns > y->info.modified_ns);
}

static int report(const struct version_listing *l, const struct listed_version *v, bool is_deletion)
{
    struct pfs_s3_version out = {.info = v->info, .is_deletion = is_deletion};

    strcpy(out.name, l->object);
    strcpy(out.id, v->id);
    if (is_deletion && v->ended_ns > v->info.modified_ns)
        out.info.modified_ns = v->ended_ns;
    return l->cb(l->ctx, &out);
}

static int report_object(struct version_listing *l)
{
    uint64_t next_began_ns = UINT64_MAX;
    int err = 0;

    if (l->n > 0)
        qsort(l->versions, l->n, sizeof(*l->versions), newest_first);
    for (size_t i = 0; i < l->n && !err; i++) {
        const struct listed_version *v = &l->versions[i];

        /* A version begins when the one before it ends, or later. */
        if (is_same_moment(v->ended_ns, next_began_ns))
            l->generations.are_confirmed = true;
        else if (v->ended_ns > next_began_ns)
            l->generations.are_refuted = true;
        if (v->ended_ns && v->ended_ns + PFS_NS_PER_S < next_began_ns) /* it wasn't just replaced */
            err = report(l, v, true);
        if (!err)
            err = report(l, v, false);
        next_began_ns = v->info.modified_ns;
    }
    l->n = 0;
    return err;
}

static int end_entry(struct version_listing *l)
{
    const struct listed_version entry = l->entry;
    int err;

    l->entry = (struct listed_version){0};
    if (!*l->key || !*entry.id || !entry.info.modified_ns)
        return pfs_fail(PFS_EIO, "the list has a version without a name, an id or a time");
    if (!l->is_checked)
        return 0;
    err = strcmp(l->key, l->object) == 0 ? 0 : report_object(l);
    if (err)
        return err;
    if (pfs_array_grow(&l->versions, l->n, 1, sizeof(entry)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    l->versions[l->n++] = entry;
    strcpy(l->object, l->key);
    l->key[0] = '\0';
    return 0;
}

/* --- one page --------------------------------------------------------------------------------- */

static int copy_field(char *to, size_t size, const char *text)
{
    if (strlen(text) >= size)
        return pfs_fail(PFS_EIO, "the list has an id or a marker that is too long");
    strcpy(to, text);
    return 0;
}

/* A blob from before versioning has no id. */
static int end_azures_entry(struct version_listing *l)
{
    l->has_versions |= *l->entry.id != '\0';
    if (!*l->entry.id)
        strcpy(l->entry.id, PFS_NO_VERSION_ID);
    else if (pfs_time_parse(l->entry.id, &l->entry.info.modified_ns))
        return pfs_fail(PFS_EIO, "the list has a version whose id isn't a time");
    return end_entry(l);
}

static int on_azures(void *ctx, const char *path, const char *text)
{
    static const char property[] = AZURE_ENTRY "/Properties/";
    struct version_listing *l = ctx;

    if (strcmp(path, AZURE_ENTRY) == 0)
        return end_azures_entry(l);
    if (strcmp(path, AZURE_ENTRY "/VersionId") == 0)
        return copy_field(l->entry.id, sizeof(l->entry.id), text);
    if (strcmp(path, "EnumerationResults/NextMarker") == 0) {
        l->has_end = true;
        l->has_more = *text != '\0';
        return copy_field(l->next_marker, sizeof(l->next_marker), text);
    }
    if (strcmp(path, AZURE_ENTRY "/Name") == 0)
        snprintf(l->key, sizeof(l->key), "%s", text); /* what is cut was too long for a name */
    else if (strncmp(path, property, strlen(property)) == 0)
        pfs_azure_set_listed(&l->entry.info, path + strlen(property), text);
    return 0;
}

/* LastModified begins as the time of creation, but moves with each change of the metadata, by which
 * a thief could hide a version. Source: `updated` of an Object, in Google's reference.
 *
 * For such a version, only the generation is left, which in practice is its time in microseconds.
 * Google doesn't promise that, so the times in the same list must bear it out. */
static uint64_t creation_time(struct version_listing *l, const struct listed_version *v)
{
    const uint64_t us = strtoull(v->id, NULL, 10), modified_ns = v->info.modified_ns;
    const bool is_plausible = us > YEAR_2010_US && us < (modified_ns + PFS_NS_PER_S) / 1000;
    const bool agrees = is_plausible && is_same_moment(us * 1000, modified_ns);

    l->generations.are_confirmed |= agrees;
    l->generations.are_refuted |= !is_plausible;
    if (v->has_first_metadata && (agrees || !is_plausible))
        return modified_ns;
    l->generations.are_needed = true;
    return is_plausible ? us * 1000 : modified_ns;
}

static int check_generations(const struct version_listing *l)
{
    if (!l->has_versions || !l->generations.are_needed)
        return 0;
    if (l->generations.are_confirmed && !l->generations.are_refuted)
        return 0;
    return pfs_fail(
        PFS_ENOTSUP,
        "the metadata of some versions was changed, and the list doesn't tell when they "
        "were written. Copy the versions that you need to another prefix with `gcloud storage`");
}

static int on_googles(void *ctx, const char *path, const char *text)
{
    static const char field[] = GOOGLE_ENTRY "/";
    struct version_listing *l = ctx;

    if (strcmp(path, GOOGLE_ENTRY) == 0) {
        l->entry.info.modified_ns = creation_time(l, &l->entry);
        strcpy(l->entry.info.etag, l->entry.id);
        return end_entry(l);
    }
    if (strcmp(path, GOOGLE_ENTRY "/Key") == 0)
        return pfs_s3_decode_key(text, l->key, sizeof(l->key));
    if (strcmp(path, GOOGLE_ENTRY "/Generation") == 0)
        return copy_field(l->entry.id, sizeof(l->entry.id), text);
    if (strcmp(path, GOOGLE_ENTRY "/DeletedTime") == 0 && *text) {
        l->has_versions = true; /* generations exist without versioning, too */
        return pfs_time_parse(text, &l->entry.ended_ns) ? PFS_EIO : 0;
    }
    if (strcmp(path, "ListBucketResult/NextContinuationToken") == 0)
        return copy_field(l->next_marker, sizeof(l->next_marker), text);
    if (strcmp(path, "ListBucketResult/IsTruncated") == 0) {
        l->has_end = true;
        l->has_more = strcasecmp(text, "false") != 0;
    } else if (strcmp(path, GOOGLE_ENTRY "/MetaGeneration") == 0) {
        l->entry.has_first_metadata = strcmp(text, "1") == 0;
    } else if (strncmp(path, field, strlen(field)) == 0) {
        pfs_s3_set_listed(&l->entry.info, path + strlen(field), text);
    }
    return 0;
}

static int parse_page(struct version_listing *l, bool is_checked)
{
    l->is_checked = is_checked;
    l->has_end = false;
    l->key[0] = l->next_marker[0] = '\0';
    l->entry = (struct listed_version){0};
    return pfs_xml_parse(l->body.data, l->body.len, l->is_azure ? on_azures : on_googles, l);
}

static int check_page(void *ctx, const struct pfs_http_answer *answer)
{
    struct version_listing *l = ctx;
    const int err = parse_page(l, false);

    (void)answer;
    if (err)
        return err;
    if (!l->has_end)
        return pfs_fail(PFS_EIO, "the answer isn't a list of versions");
    if (l->has_more && (!*l->next_marker || strcmp(l->next_marker, l->marker) == 0))
        return pfs_fail(PFS_EIO, "the list of versions doesn't go on");
    return 0;
}

static int read_page(struct version_listing *l, const struct pfs_obj_call *call)
{
    char marker[3 * MARKER_SIZE], prefix[3 * sizeof(l->b->url.prefix)];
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
        err = pfs_sign_encode(l->b->url.prefix, 0, prefix, sizeof(prefix));
    if (err)
        return err;
    if (l->is_azure)
        snprintf(query, sizeof(query),
                 "comp=list&include=versions%s%s&maxresults=1000%s%s&restype=container",
                 *marker ? "&marker=" : "", marker, *prefix ? "&prefix=" : "", prefix);
    else
        snprintf(query, sizeof(query),
                 "%s%s%sencoding-type=url&list-type=2&prefix=%s&versions=true",
                 *marker ? "continuation-token=" : "", marker, *marker ? "&" : "", prefix);
    l->body.len = 0;
    err = pfs_bucket_call(l->b, call, &r, &reply);
    if (err)
        return err;
    return reply.http.status == 200 ? parse_page(l, true) : pfs_bucket_fail(l->b, &reply);
}

int pfs_cloud_list_versions(struct pfs_objstore *store, const struct pfs_obj_call *call,
                            pfs_s3_version_cb *cb, void *ctx, bool *has_versions)
{
    struct pfs_bucket *b = pfs_bucket_of(store);
    struct version_listing l = {
        .b = b, .is_azure = b->dialect == &pfs_azure_dialect, .cb = cb, .ctx = ctx};
    int err;

    pfs_buf_init(&l.body, PAGE_MAX);
    do {
        err = read_page(&l, call);
        strcpy(l.marker, l.next_marker);
    } while (!err && l.has_more);
    if (!err)
        err = report_object(&l);
    if (!err)
        err = check_generations(&l);
    *has_versions = l.has_versions;
    free(l.versions);
    pfs_buf_release(&l.body);
    return err;
}
