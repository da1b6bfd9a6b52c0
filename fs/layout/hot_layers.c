#include "fs/layout/hot_layers.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "fs/store/sealed.h"

#define MAGIC    "pagefs-hot"
#define VERSION  1
#define TEXT_MAX ((size_t)1 << 20)

static int cmp_heat(const void *a, const void *b)
{
    const struct pfs_hot_layer *x = a, *y = b;

    return (x->heat < y->heat) - (x->heat > y->heat);
}

int pfs_hot_put(struct pfs_objstore *store, const struct pfs_obj_call *call,
                struct pfs_hot_layers *hot)
{
    json_t *layers = json_array(), *doc = json_pack("{s:o}", "layers", layers);
    char *text;
    size_t len;
    int err;

    if (!doc)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (hot->n > 1)
        qsort(hot->at, hot->n, sizeof(*hot->at), cmp_heat);
    for (unsigned i = 0; i < pfs_min64(hot->n, PFS_HOT_MAX); i++) {
        const struct pfs_hot_layer *l = &hot->at[i];

        json_array_append_new(
            layers, json_pack("[I, o, o, I]", (json_int_t)l->branch, pfs_json_hex64(l->number),
                              pfs_json_hex64(l->checksum), (json_int_t)l->size_bytes));
    }
    err = pfs_sealed_text(PFS_OBJECT_HOT, MAGIC, VERSION, doc, &text, &len);
    json_decref(doc);
    if (err)
        return err;
    err = pfs_obj_put(store, call, PFS_OBJECT_HOT, text, len, PFS_OBJ_ALWAYS, NULL, NULL);
    free(text);
    return err;
}

/* Invalid entries are ignored. */
static void take(const json_t *j, struct pfs_hot_layers *out)
{
    const char *number = json_string_value(json_array_get(j, 1));
    const char *checksum = json_string_value(json_array_get(j, 2));
    const json_int_t branch = json_integer_value(json_array_get(j, 0));
    const json_int_t size = json_integer_value(json_array_get(j, 3));

    if (branch > 0 && branch <= UINT32_MAX && size > 0 && number && checksum)
        out->at[out->n++] = (struct pfs_hot_layer){.branch = (uint32_t)branch,
                                                   .number = strtoull(number, NULL, 16),
                                                   .checksum = strtoull(checksum, NULL, 16),
                                                   .size_bytes = (uint64_t)size};
}

int pfs_hot_get(struct pfs_objstore *store, const struct pfs_obj_call *call,
                struct pfs_hot_layers *out)
{
    struct pfs_buf text;
    json_t *doc = NULL;
    const json_t *layers, *j;
    size_t i;
    int err;

    *out = (struct pfs_hot_layers){0};
    pfs_buf_init(&text, TEXT_MAX);
    err = pfs_obj_get(store, call, PFS_OBJECT_HOT, 0, UINT64_MAX, &text, NULL);
    if (!err)
        err = pfs_sealed_parse(PFS_OBJECT_HOT, text.data, text.len, MAGIC, VERSION, &doc);
    pfs_buf_release(&text);
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    layers = json_object_get(doc, "layers");
    out->at = calloc(PFS_HOT_MAX, sizeof(*out->at));
    if (!out->at)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    json_array_foreach(layers, i, j) {
        if (!err && out->n < PFS_HOT_MAX)
            take(j, out);
    }
    json_decref(doc);
    return err;
}
