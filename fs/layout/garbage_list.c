#include "fs/layout/garbage_list.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/json.h"
#include "fs/store/sealed.h"

#define MAGIC     "pagefs-garbage"
#define VERSION   1
#define NS_PER_MS (PFS_NS_PER_S / 1000)
/* A bucket gives an object's date and its own clock in whole seconds. */
#define DATE_ERROR_NS (2 * PFS_NS_PER_S)

uint64_t pfs_object_age_ns(uint64_t modified_ns, uint64_t now_ns)
{
    const uint64_t latest_ns = modified_ns + DATE_ERROR_NS;

    return modified_ns && now_ns > latest_ns ? now_ns - latest_ns : 0;
}

/* The object's date decides, since the writers' clocks needn't agree. But it is coarse, and writers
 * that follow each other within seconds would lose that much of each age. So the writer's own time
 * counts if the date confirms it. */
static uint64_t age_of_list(uint64_t written_ns, uint64_t modified_ns, uint64_t now_ns)
{
    if (modified_ns && written_ns + DATE_ERROR_NS >= modified_ns &&
        written_ns <= modified_ns + DATE_ERROR_NS)
        return now_ns - pfs_min64(written_ns, now_ns);
    return pfs_object_age_ns(modified_ns, now_ns);
}

int pfs_garbage_list_get(struct pfs_objstore *store, const struct pfs_obj_call *call,
                         uint64_t now_ns, struct pfs_garbage_list *out)
{
    struct pfs_obj_info info;
    struct pfs_buf text;
    json_t *doc;
    int err;

    *out = (struct pfs_garbage_list){0};
    pfs_buf_init(&text, PFS_SEALED_MAX);
    err = pfs_obj_get(store, call, PFS_OBJECT_GARBAGE, 0, UINT64_MAX, &text, &info);
    if (!err)
        err = pfs_sealed_parse(PFS_OBJECT_GARBAGE, text.data, text.len, MAGIC, VERSION, &doc);
    pfs_buf_release(&text);
    if (err)
        return err == PFS_ENOENT || err == PFS_ECORRUPT || err == PFS_EVERSION ? 0 : err;
    out->objects = json_incref(json_object_get(doc, "objects"));
    out->age_ns = age_of_list(pfs_json_uint(doc, "written_ns"), info.modified_ns, now_ns);
    json_decref(doc);
    return 0;
}

bool pfs_garbage_list_find(const struct pfs_garbage_list *list, const char *name,
                           struct pfs_garbage_entry *out)
{
    json_int_t age_ms, sequence;

    if (json_unpack(json_object_get(list->objects, name), "[I, I]", &age_ms, &sequence) ||
        age_ms < 0 || age_ms > UINT32_MAX || sequence <= 0)
        return false;
    out->age_ns = list->age_ns + (uint64_t)age_ms * NS_PER_MS;
    out->sequence = (uint64_t)sequence;
    return true;
}

void pfs_garbage_list_add(struct pfs_garbage_list *list, const char *name,
                          const struct pfs_garbage_entry *entry)
{
    const json_int_t age_ms = (json_int_t)(entry->age_ns / NS_PER_MS);

    if (!list->objects)
        list->objects = json_object();
    json_object_set_new(list->objects, name,
                        json_pack("[I, I]", age_ms, (json_int_t)entry->sequence));
}

int pfs_garbage_list_put(struct pfs_objstore *store, const struct pfs_obj_call *call,
                         uint64_t now_ns, const struct pfs_garbage_list *list)
{
    json_t *doc =
        json_pack("{s:I, s:O*}", "written_ns", (json_int_t)now_ns, "objects", list->objects);
    char *text;
    size_t len;
    int err;

    if (!doc)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_sealed_text(PFS_OBJECT_GARBAGE, MAGIC, VERSION, doc, &text, &len);
    json_decref(doc);
    if (err)
        return err;
    err = pfs_obj_put(store, call, PFS_OBJECT_GARBAGE, text, len, PFS_OBJ_ALWAYS, NULL, NULL);
    free(text);
    return err;
}

void pfs_garbage_list_release(struct pfs_garbage_list *list)
{
    json_decref(list->objects);
    list->objects = NULL;
}
