#include "objstore/bundle.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/checksum.h"

#define MAGIC     "pfsbndl1"
#define BYTES_MAX ((size_t)1 << 30)

/* The index of the first member whose name isn't smaller. */
static size_t position(const struct pfs_bundle *b, const char *name)
{
    size_t low = 0, high = b->n;

    while (low < high) {
        const size_t mid = low + (high - low) / 2;

        if (strcmp(b->members[mid].name, name) < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

const struct pfs_bundle_member *pfs_bundle_find(const struct pfs_bundle *b, const char *name)
{
    const size_t at = position(b, name);

    return at < b->n && strcmp(b->members[at].name, name) == 0 ? &b->members[at] : NULL;
}

int pfs_bundle_add(struct pfs_bundle *b, const char *name, const void *data, size_t len)
{
    const size_t at = position(b, name), name_bytes = strlen(name) + 1;
    struct pfs_bundle_member m = {.len = len};

    if (pfs_bundle_find(b, name))
        return 0;
    if (pfs_array_grow(&b->members, b->n, 1, sizeof(m)))
        return PFS_ENOMEM;
    m.name = malloc(name_bytes + len);
    if (!m.name)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    memcpy(m.name, name, name_bytes);
    m.data = memcpy(m.name + name_bytes, data, len);
    memmove(b->members + at + 1, b->members + at, (b->n - at) * sizeof(m));
    b->members[at] = m;
    b->n++;
    return 0;
}

int pfs_bundle_add_object(struct pfs_bundle *b, struct pfs_objstore *store, const char *name)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_buf bytes;
    int err;

    pfs_buf_init(&bytes, BYTES_MAX);
    err = pfs_obj_get(store, &call, name, 0, UINT64_MAX, &bytes, NULL);
    if (!err)
        err = pfs_bundle_add(b, name, bytes.len ? (const void *)bytes.data : "", bytes.len);
    pfs_buf_release(&bytes);
    return err;
}

void pfs_bundle_release(struct pfs_bundle *b)
{
    for (size_t i = 0; i < b->n; i++)
        free(b->members[i].name);
    free(b->members);
    *b = (struct pfs_bundle){0};
}

/* --- names ------------------------------------------------------------------------------------ */

struct pfs_path pfs_bundle_name(uint64_t number)
{
    return pfs_path(PFS_BUNDLE_DIR "%" PRIu64, number);
}

uint64_t pfs_bundle_parse_url(const char *url, struct pfs_path *store_url)
{
    const char *dir = strstr(url, "/" PFS_BUNDLE_DIR);
    uint64_t number;
    char *end;

    if (!dir)
        return 0;
    number = strtoull(dir + 1 + strlen(PFS_BUNDLE_DIR), &end, 10);
    *store_url = pfs_path("%.*s", (int)(dir - url), url);
    return end[strspn(end, "/")] ? 0 : number;
}

/* --- as an object ----------------------------------------------------------------------------- */

static int add_number(struct pfs_buf *out, uint64_t number)
{
    unsigned char bytes[8];

    pfs_put64(bytes, number);
    return pfs_buf_add(out, bytes, sizeof(bytes));
}

static int encode(const struct pfs_bundle *b, struct pfs_buf *out)
{
    int err = pfs_buf_add(out, MAGIC, 8);

    for (size_t i = 0; i < b->n && !err; i++) {
        const struct pfs_bundle_member *m = &b->members[i];

        assert(m->data);
        err = pfs_buf_add(out, m->name, strlen(m->name) + 1);
        if (!err)
            err = add_number(out, m->len);
        if (!err)
            err = pfs_buf_add(out, m->data, m->len);
    }
    return err ? err : add_number(out, pfs_checksum(out->data, out->len));
}

static int decode(const unsigned char *bytes, size_t len, struct pfs_bundle *out)
{
    int err = 0;

    if (len < 16 || pfs_get64(bytes + len - 8) != pfs_checksum(bytes, len - 8))
        return pfs_fail(PFS_ECORRUPT, "checksum mismatch");
    if (memcmp(bytes, MAGIC, 8) != 0)
        return pfs_fail(PFS_EVERSION, "its format is unknown: use a newer pagefs");
    len -= 8;
    for (size_t at = 8; at < len && !err;) {
        const char *name = (const char *)bytes + at;
        uint64_t member_len;

        at += strnlen(name, len - at) + 1 + 8;
        if (at > len || (member_len = pfs_get64(bytes + at - 8)) > len - at)
            return pfs_fail(PFS_ECORRUPT, "a member extends past the end");
        err = pfs_bundle_add(out, name, bytes + at, member_len);
        at += member_len;
    }
    return err;
}

int pfs_bundle_put(struct pfs_objstore *store, uint64_t number, const struct pfs_bundle *b)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_buf bytes;
    int err;

    pfs_buf_init(&bytes, BYTES_MAX);
    err = encode(b, &bytes);
    if (!err)
        err = pfs_obj_put(store, &call, pfs_bundle_name(number).s, bytes.data, bytes.len,
                          PFS_OBJ_ALWAYS, NULL, NULL);
    pfs_buf_release(&bytes);
    return err;
}

int pfs_bundle_get(struct pfs_objstore *store, uint64_t number, struct pfs_bundle *out)
{
    const struct pfs_path name = pfs_bundle_name(number);
    struct pfs_bundle whole = {0};
    int err = pfs_bundle_add_object(&whole, store, name.s);

    *out = (struct pfs_bundle){0};
    if (err == PFS_ENOENT)
        return pfs_fail(
            err, "%s has no earlier generation %" PRIu64 "; `pagefs backup list %s` lists them",
            store->url, number, pfs_shell_word(store->url).s);
    if (!err && (err = decode(whole.members[0].data, whole.members[0].len, out))) {
        pfs_bundle_release(out);
        err = pfs_context(err, "%s/%s", store->url, name.s);
    }
    pfs_bundle_release(&whole);
    return err;
}
