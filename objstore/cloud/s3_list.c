/* Lists objects, and deletes them in batches, with S3's API. Google uses the same listing. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/percent_code.h"
#include "base/text_builder.h"
#include "base/timetext.h"
#include "objstore/auth/sign.h"
#include "objstore/cloud/bucket_impl.h"
#include "objstore/cloud/xml.h"

#define PAGE       1000 /* objects per request, the maximum of S3 */
#define LIST_MAX   ((size_t)8 << 20)
#define NAME_QUERY (PFS_BUCKET_PATH_MAX * 3)

/* --- list ------------------------------------------------------------------------------------- */

struct found {
    char key[NAME_QUERY];
    struct pfs_obj_info info;
};

struct page {
    struct pfs_buf body;
    struct found *found; /* PAGE of them */
    unsigned n;
    unsigned long count; /* the number of objects, as stated by the response */
    bool more, is_list, is_last;
    bool is_googles;  /* its generations stand in for etags */
    bool is_encoded;  /* its keys are: not every store does that on request */
    bool stuck;       /* the page had no name from which to continue */
    char token[1024]; /* S3's continuation token, used if a page has no names */
    char prefix[PFS_BUCKET_PATH_MAX], after[PFS_BUCKET_PATH_MAX]; /* the request's parameters */
};

void pfs_s3_set_listed(struct pfs_obj_info *info, const char *field, const char *text)
{
    if (strcmp(field, "Size") == 0) {
        info->size_bytes = strtoull(text, NULL, 10);
    } else if (strcmp(field, "ETag") == 0) {
        snprintf(info->etag, sizeof(info->etag), "%s", *text == '"' ? text + 1 : text);
        info->etag[strcspn(info->etag, "\"")] = '\0';
    } else if (strcmp(field, "StorageClass") == 0) {
        info->is_cold = strcmp(text, "GLACIER") == 0 || strcmp(text, "DEEP_ARCHIVE") == 0;
    } else if (strcmp(field, "LastModified") == 0) {
        (void)!pfs_time_parse(text, &info->modified_ns);
    }
}

int pfs_s3_decode_key(const char *text, char *out, size_t size)
{
    if (!pfs_percent_decode(text, true, out, size))
        return pfs_fail(PFS_EIO, "the list has a name that is too long");
    return 0;
}

static int on_list(void *ctx, const char *path, const char *text)
{
    static const char contents[] = "ListBucketResult/Contents";
    struct page *p = ctx;
    struct found *f = &p->found[p->n < PAGE ? p->n : 0];
    const char *field = path + sizeof(contents);

    if (strcmp(path, "ListBucketResult") == 0)
        p->is_list = true;
    if (strcmp(path, "ListBucketResult/IsTruncated") == 0) {
        p->more = strcmp(text, "true") == 0;
        p->is_last = strcmp(text, "false") == 0;
    } else if (strcmp(path, "ListBucketResult/EncodingType") == 0) {
        p->is_encoded = strcmp(text, "url") == 0;
    } else if (strcmp(path, "ListBucketResult/KeyCount") == 0) {
        p->count = strtoul(text, NULL, 10);
    } else if (strcmp(path, "ListBucketResult/NextContinuationToken") == 0) {
        if (strlen(text) >= sizeof(p->token))
            return pfs_fail(PFS_EIO, "the list's continuation token is too long");
        strcpy(p->token, text);
    }
    if (strncmp(path, contents, sizeof(contents) - 1) != 0)
        return 0;
    if (p->n == PAGE)
        return pfs_fail(PFS_EIO, "the list has more entries than requested");
    if (path[sizeof(contents) - 1] == '\0') {
        p->n++;
        return 0;
    }
    if (strcmp(field, "Key") == 0) {
        memset(f, 0, sizeof(*f));
        if (strlen(text) >= sizeof(f->key))
            return pfs_fail(PFS_EIO, "the list has a name that is too long");
        strcpy(f->key, text);
    }
    if (p->is_googles && strcmp(field, "Generation") == 0)
        pfs_s3_set_listed(&f->info, "ETag", text);
    else if (!p->is_googles || strcmp(field, "ETag") != 0)
        pfs_s3_set_listed(&f->info, field, text);
    return 0;
}

/* Check that the page is complete, sorted, and contains only what was requested. */
static int check_page(void *ctx, const struct pfs_http_answer *answer)
{
    struct page *p = ctx;
    const char *before = p->after;
    int err;

    (void)answer;
    p->n = 0;
    p->count = ULONG_MAX;
    p->more = p->is_list = p->is_last = false;
    p->is_encoded = p->is_googles; /* Google encodes on request, and needn't say so */
    p->token[0] = '\0';
    err = pfs_xml_parse(p->body.data, p->body.len, on_list, p);
    if (!err && (!p->is_list || p->more == p->is_last || (p->more && !p->token[0]) ||
                 (p->count != ULONG_MAX && p->count != p->n)))
        err = pfs_fail(PFS_EIO, "the answer isn't a list of objects");
    for (unsigned i = 0; i < p->n && !err; i++) {
        char *key = p->found[i].key;

        if (p->is_encoded && (err = pfs_s3_decode_key(key, key, NAME_QUERY)))
            break;
        if (strlen(key) >= PFS_BUCKET_PATH_MAX)
            err = pfs_fail(PFS_EIO, "the list has a name that is too long");
        else if (strcmp(before, key) >= 0)
            err = pfs_fail(PFS_EIO, "the list is out of order at '%s'", key);
        else if (strncmp(key, p->prefix, strlen(p->prefix)) != 0)
            err = pfs_fail(PFS_EIO, "the list has '%s', which wasn't requested", key);
        before = key;
    }
    return err;
}

static int read_page(struct pfs_bucket *s3, const struct pfs_obj_call *call, const char *prefix,
                     const char *after, struct page *p)
{
    char prefix_text[NAME_QUERY], after_text[NAME_QUERY];
    char query[3 * NAME_QUERY + 100], token_text[NAME_QUERY] = "";
    const struct pfs_bucket_request r = {.method = "GET",
                                         .query = query,
                                         .into = &p->body,
                                         .counter = &s3->lists,
                                         .check = check_page,
                                         .ctx = p};
    struct pfs_bucket_reply reply;
    int err;

    snprintf(p->prefix, sizeof(p->prefix), "%s%s", s3->url.prefix, prefix);
    if (snprintf(p->after, sizeof(p->after), "%s%s", *after ? s3->url.prefix : "", after) >=
        (int)sizeof(p->after))
        return pfs_fail(PFS_ENAMETOOLONG, "the name %.100s... is too long for a listing", after);
    err = pfs_sign_encode(p->prefix, 0, prefix_text, sizeof(prefix_text));
    if (!err)
        err = pfs_sign_encode(p->after, 0, after_text, sizeof(after_text));
    if (!err && p->stuck)
        err = pfs_sign_encode(p->token, 0, token_text, sizeof(token_text));
    if (err)
        return err;
    snprintf(query, sizeof(query), "%s%s%sencoding-type=url&list-type=2&max-keys=%d&prefix=%s%s%s",
             *token_text ? "continuation-token=" : "", token_text, *token_text ? "&" : "", PAGE,
             prefix_text, *after ? "&start-after=" : "", after_text);
    p->body.len = 0;
    err = pfs_bucket_call(s3, call, &r, &reply);
    if (!err && reply.http.status != 200)
        err = pfs_bucket_fail(s3, &reply);
    return err;
}

int pfs_s3_list(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *prefix,
                const char *after, pfs_obj_list_cb *cb, void *ctx)
{
    struct pfs_bucket *s3 = pfs_bucket_of(store);
    const size_t root = strlen(s3->url.prefix);
    struct page p = {.found = calloc(PAGE, sizeof(struct found)),
                     .is_googles = s3->dialect == &pfs_google_dialect};
    char last[PFS_BUCKET_PATH_MAX];
    int err = p.found ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    if (strlen(prefix) > PFS_OBJ_NAME_MAX || strlen(after) > PFS_OBJ_NAME_MAX)
        err = pfs_fail(PFS_EINVAL, "the prefix is too long");
    pfs_buf_init(&p.body, LIST_MAX);
    snprintf(last, sizeof(last), "%s", after);
    while (!err && !p.is_last) {
        err = read_page(s3, call, prefix, last, &p);
        p.stuck = true;
        for (unsigned i = 0; i < p.n && !err; i++) {
            const char *name = p.found[i].key + root;
            struct pfs_obj_info *info = &p.found[i].info;

            if (!*name)
                continue; /* a marker that some programs create for a "directory" */
            info->modified_ns = pfs_bucket_our_time(s3, info->modified_ns);
            if (pfs_obj_name_check(name) == 0) /* others aren't ours */
                err = cb(ctx, name, info);
            snprintf(last, sizeof(last), "%s", name);
            p.stuck = false;
        }
    }
    pfs_buf_release(&p.body);
    free(p.found);
    return err;
}

/* --- remove ----------------------------------------------------------------------------------- */

struct removal {
    struct pfs_buf answer;
    char key[PFS_BUCKET_PATH_MAX], code[80], message[256]; /* of the current error */
    bool failed, is_result;
};

static int on_removal(void *ctx, const char *path, const char *text)
{
    struct removal *d = ctx;

    if (strcmp(path, "DeleteResult") == 0)
        d->is_result = true;
    if (d->failed)
        return 0;
    if (strcmp(path, "DeleteResult/Error/Key") == 0)
        snprintf(d->key, sizeof(d->key), "%s", text);
    else if (strcmp(path, "DeleteResult/Error/Code") == 0)
        snprintf(d->code, sizeof(d->code), "%s", text);
    else if (strcmp(path, "DeleteResult/Error/Message") == 0)
        snprintf(d->message, sizeof(d->message), "%s", text);
    else if (strcmp(path, "DeleteResult/Error") == 0)
        d->failed = strcmp(d->code, "NoSuchKey") != 0;
    return 0;
}

static int check_removal(void *ctx, const struct pfs_http_answer *answer)
{
    struct removal *d = ctx;
    int err;

    (void)answer;
    d->failed = d->is_result = false;
    d->key[0] = d->code[0] = d->message[0] = '\0';
    err = pfs_xml_parse(d->answer.data, d->answer.len, on_removal, d);
    if (!err && !d->is_result)
        err = pfs_fail(PFS_EIO, "the answer isn't a valid response to a removal");
    /* Other errors may be temporary. */
    if (!err && d->failed && strcmp(d->code, "AccessDenied") != 0)
        err = pfs_fail(PFS_EIO, "'%s' can't be removed: %s %s", d->key, d->code, d->message);
    return err;
}

static int make_body(const struct pfs_bucket *s3, const char *const *names, unsigned n,
                     struct pfs_buf *body)
{
    struct pfs_text_builder text = {.buf = body};

    pfs_text_builder_add(&text, "<Delete><Quiet>true</Quiet>");
    for (unsigned i = 0; i < n; i++) {
        pfs_text_builder_add(&text, "<Object><Key>");
        pfs_text_builder_add(&text, s3->url.prefix);
        pfs_text_builder_add(&text, names[i]);
        pfs_text_builder_add(&text, "</Key></Object>");
    }
    pfs_text_builder_add(&text, "</Delete>");
    return text.err;
}

static int remove_page(struct pfs_bucket *s3, const struct pfs_obj_call *call,
                       const char *const *names, unsigned n)
{
    struct removal d = {.failed = false};
    struct pfs_bucket_reply reply;
    struct pfs_buf body;
    int err;

    pfs_buf_init(&body, PAGE * (PFS_BUCKET_PATH_MAX + 64));
    pfs_buf_init(&d.answer, PAGE * (PFS_BUCKET_PATH_MAX + 512));
    err = make_body(s3, names, n, &body);
    if (!err) {
        const struct pfs_bucket_request r = {.method = "POST",
                                             .query = "delete=",
                                             .body = body.data,
                                             .body_len = body.len,
                                             .into = &d.answer,
                                             .counter = &s3->deletes,
                                             .check = check_removal,
                                             .ctx = &d};

        err = pfs_bucket_call(s3, call, &r, &reply);
        if (!err && reply.http.status != 200)
            err = pfs_bucket_fail(s3, &reply);
        else if (!err && d.failed)
            err = pfs_fail(PFS_EACCES, "'%s' can't be removed: %s %s", d.key, d.code, d.message);
        err = pfs_bucket_unsure(&reply, err);
    }
    pfs_buf_release(&body);
    pfs_buf_release(&d.answer);
    return err;
}

int pfs_s3_remove(struct pfs_objstore *store, const struct pfs_obj_call *call,
                  const char *const *names, unsigned n)
{
    struct pfs_bucket *s3 = pfs_bucket_of(store);
    int err = 0;

    for (unsigned i = 0; i < n && !err; i += PAGE)
        err = remove_page(s3, call, names + i, n - i < PAGE ? n - i : PAGE);
    return err;
}
