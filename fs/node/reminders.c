#include "fs/node/reminders.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/backoff.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/path.h"
#include "base/uuid.h"

#define DIRECTORY "pageservers/reminders/"

struct list {
    struct pfs_reminder *at; /* by uuid */
    size_t n;
};

/* A name that can't be read beyond its uuid is that of a reminder that is due. */
static int add(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct list *list = ctx;
    struct pfs_reminder r = {0};
    char uuid[PFS_UUID_TEXT];

    (void)info;
    if (strlen(name) >= sizeof(r.name) ||
        sscanf(name,
               DIRECTORY "%36[^.].%" SCNx64 ".%" SCNx64 ".%" SCNx64 ".%" SCNx64 ".%" SCNx64
                         ".%*[^.].%" SCNx32,
               uuid, &r.due_ns, &r.changed_ns, &r.swept_ns, &r.collected_ns, &r.journal,
               &r.incarnation) < 1 ||
        pfs_uuid_parse(uuid, r.uuid))
        return 0;
    memcpy(r.name, name, strlen(name) + 1);
    if (pfs_array_grow(&list->at, list->n, 1, sizeof(r)))
        return PFS_ENOMEM;
    list->at[list->n++] = r;
    return 0;
}

/* The caller frees out->at, also after an error. */
static int read_list(struct pfs_objstore *store, const char *uuid, struct list *out)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};

    *out = (struct list){0};
    return pfs_obj_list(store, &call, pfs_path(DIRECTORY "%s", uuid).s, "", add, out);
}

static void merge(struct pfs_reminder *r, const struct pfs_reminder *other)
{
    r->due_ns = 0;
    r->changed_ns = pfs_max64(r->changed_ns, other->changed_ns);
    r->swept_ns = pfs_max64(r->swept_ns, other->swept_ns);
    r->collected_ns = pfs_max64(r->collected_ns, other->collected_ns);
}

int pfs_reminders_list(struct pfs_objstore *store, struct pfs_reminder **out, size_t *n_out)
{
    struct list all;
    size_t n = 0;
    const int err = read_list(store, "", &all);

    if (err) {
        free(all.at);
        return err;
    }
    for (size_t i = 0; i < all.n; i++)
        if (n > 0 && memcmp(all.at[n - 1].uuid, all.at[i].uuid, 16) == 0)
            merge(&all.at[n - 1], &all.at[i]);
        else
            all.at[n++] = all.at[i];
    *out = all.at;
    *n_out = n;
    return 0;
}

/* Store r with this time, and set its name. */
static int put(struct pfs_objstore *store, struct pfs_reminder *r, uint64_t due_ns)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char uuid[PFS_UUID_TEXT];

    pfs_uuid_print(r->uuid, uuid);
    snprintf(r->name, sizeof(r->name),
             DIRECTORY "%s.%" PRIx64 ".%" PRIx64 ".%" PRIx64 ".%" PRIx64 ".%" PRIx64 ".%" PRIx64
                       ".%" PRIx32,
             uuid, due_ns, r->changed_ns, r->swept_ns, r->collected_ns, r->journal, pfs_random_id(),
             r->incarnation);
    return pfs_obj_put(store, &call, r->name, "\n", 1, PFS_OBJ_ALWAYS, NULL, NULL);
}

int pfs_reminder_remove(struct pfs_objstore *store, const struct pfs_reminder *r)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    const char *name = r->name;

    return pfs_obj_remove(store, &call, &name, 1);
}

int pfs_reminder_take(struct pfs_objstore *store, const uint8_t uuid[16], struct pfs_reminder *out)
{
    const uint64_t now_ns = pfs_wall_ns();
    char text[PFS_UUID_TEXT];
    struct list found;
    int err;

    pfs_uuid_print(uuid, text);
    err = read_list(store, text, &found);
    *out = (struct pfs_reminder){.changed_ns = now_ns, .swept_ns = now_ns, .collected_ns = now_ns};
    memcpy(out->uuid, uuid, 16);
    if (found.n > 0)
        *out = found.at[0];
    for (size_t i = 1; i < found.n; i++)
        merge(out, &found.at[i]);
    if (!err)
        err = put(store, out, 0);
    for (size_t i = 0; i < found.n && !err; i++)
        err = pfs_reminder_remove(store, &found.at[i]);
    free(found.at);
    return err;
}

int pfs_reminder_leave(struct pfs_objstore *store, struct pfs_reminder *r)
{
    const struct pfs_reminder taken = *r;
    const int err = put(store, r, r->due_ns);

    return err ? err : pfs_reminder_remove(store, &taken);
}
