/* Handles the Controller service's calls that list or describe claims and snapshots. Listing
 * doesn't open any pagefs volume. */
#include "apps/csi/csi_controller.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/clock.h"
#include "fs/api/status.h"

#define TOKEN     "after:" /* and the key of the last entry, which may be gone by then */
#define PAGE_MAX  8000     /* entries, so that a reply fits into gRPC's usual 4 MiB */
#define PAGE_FULL 1
#define WHY_MAX   200

/* --- replies ---------------------------------------------------------------------------------- */

void csi_volume_reply_init(struct csi_volume_reply *r, struct csi_item *item)
{
    *r = (struct csi_volume_reply){CSI__V1__VOLUME__INIT, CSI__V1__VOLUME_CONTENT_SOURCE__INIT,
                                   CSI__V1__VOLUME_CONTENT_SOURCE__SNAPSHOT_SOURCE__INIT,
                                   CSI__V1__VOLUME_CONTENT_SOURCE__VOLUME_SOURCE__INIT};
    r->volume.volume_id = item->id.text;
    r->volume.capacity_bytes = (int64_t)item->capacity_bytes;
    r->volume.content_source = *item->source.text && !item->id.is_snapshot ? &r->source : NULL;
    r->from_snapshot.snapshot_id = r->from_volume.volume_id = item->source.text;
    if (item->source.is_snapshot) {
        r->source.type_case = CSI__V1__VOLUME_CONTENT_SOURCE__TYPE_SNAPSHOT;
        r->source.snapshot = &r->from_snapshot;
    } else {
        r->source.type_case = CSI__V1__VOLUME_CONTENT_SOURCE__TYPE_VOLUME;
        r->source.volume = &r->from_volume;
    }
}

/* Its size is the least that a claim restored from it gets. */
void csi_snapshot_reply_init(struct csi_snapshot_reply *r, struct csi_item *item)
{
    *r = (struct csi_snapshot_reply){CSI__V1__SNAPSHOT__INIT, CSI__V1__TIMESTAMP__INIT};
    r->time.seconds = (int64_t)(item->created_ns / PFS_NS_PER_S);
    r->time.nanos = (int32_t)(item->created_ns % PFS_NS_PER_S);
    r->snapshot.snapshot_id = item->id.text;
    r->snapshot.source_volume_id = item->source.text;
    r->snapshot.size_bytes = (int64_t)item->capacity_bytes;
    r->snapshot.creation_time = &r->time;
    r->snapshot.ready_to_use = true;
}

/* --- pages ------------------------------------------------------------------------------------ */

struct page {
    size_t max, n;
    const char *source;     /* only items with this one; "": all */
    struct csi_item *items; /* without notes */
    char next_token[sizeof(TOKEN) + CSI_KEY_MAX];
};

static int add_item(void *ctx, const struct csi_item *item)
{
    struct page *page = ctx;

    if (item->note || item->state == CSI_CREATING || item->state == CSI_DELETING ||
        (*page->source && strcmp(page->source, item->source.text) != 0))
        return 0;
    if (page->n == page->max) {
        snprintf(page->next_token, sizeof(page->next_token), TOKEN "%s",
                 csi_key_of_name(page->items[page->n - 1].name).s);
        return PAGE_FULL;
    }
    if (pfs_array_grow(&page->items, page->n, 1, sizeof(*item)))
        return PFS_ENOMEM;
    page->items[page->n++] = *item;
    return 0;
}

static bool is_token(const char *token)
{
    const size_t len = strlen(token);

    for (const char *c = token; *c; c++)
        if (*c <= ' ' || *c > '~')
            return false;
    return len > strlen(TOKEN) && len <= strlen(TOKEN) + CSI_KEY_MAX &&
           strncmp(token, TOKEN, strlen(TOKEN)) == 0;
}

/* The caller frees page->items, also after an error. */
static int read_page(struct csi_session *s, const char *kind, int32_t max_entries,
                     const char *token, struct page *page)
{
    int err;

    if (max_entries < 0)
        return pfs_fail(PFS_EINVAL, "max_entries is negative");
    if (*token && !is_token(token))
        return pfs_grpc_fail(PFS_GRPC_ABORTED, "the token is not from a list: begin without one");
    page->max = max_entries && max_entries < PAGE_MAX ? (size_t)max_entries : PAGE_MAX;
    err = csi_item_each(s, kind, *token ? token + strlen(TOKEN) : NULL, add_item, page);
    return err == PAGE_FULL ? 0 : err;
}

/* --- conditions ------------------------------------------------------------------------------- */

struct condition {
    Csi__V1__VolumeCondition message;
    char why[WHY_MAX];
};

/* What the pageservers know of each volume without opening it, as an object by name. The caller
 * releases *out. */
static int ask_overview(struct csi_session *s, json_t **out)
{
    json_t *reply, *volume;
    size_t i;
    const int err = csi_ask(s, NULL, json_pack("{s:s}", "op", "cluster.volumes"), &reply);

    *out = json_object();
    json_array_foreach(json_object_get(reply, "volumes"), i, volume) {
        json_object_set(*out, pfs_json_string(volume, "name"), volume);
    }
    json_decref(reply);
    return err;
}

/* Returns "" if nothing is wrong. */
static const char *trouble_of(const json_t *overview, const struct csi_id *id)
{
    const json_t *volume = json_object_get(overview, id->volume);
    const json_t *problem = pfs_status_first_failure(volume);

    if (!volume)
        return "its volume was deleted; `pagefs volume undelete` may bring it back";
    if (*pfs_json_string(volume, "error"))
        return pfs_json_string(volume, "error");
    return pfs_json_string(problem, "text");
}

/* A string of protobuf must be UTF-8, so a long one is cut between two characters. */
static void set_condition(struct condition *c, const char *trouble)
{
    const char *text = *trouble ? trouble : "no problem is known";
    size_t len = strnlen(text, sizeof(c->why) - 1);

    while (len > 0 && (text[len] & 0xc0) == 0x80)
        len--;
    csi__v1__volume_condition__init(&c->message);
    snprintf(c->why, sizeof(c->why), "%.*s", (int)len, text);
    c->message.abnormal = *trouble != '\0';
    c->message.message = c->why;
}

/* Whether a claim's files take 99 % of its capacity. Only its writer knows the exact number. */
static bool is_filled(struct csi_session *s, const struct csi_id *id, uint64_t capacity)
{
    json_t *reply;
    uint64_t used;

    if (!capacity ||
        csi_ask(s, id->volume, json_pack("{s:s, s:s}", "op", "sizes", "branch", id->name), &reply))
        return false;
    used = pfs_json_uint(json_array_get(json_object_get(reply, "branches"), 0), "logical_bytes");
    json_decref(reply);
    return used >= capacity - capacity / 100;
}

/* For one claim, the volume is opened and asked, too. */
static int find_condition(struct csi_session *s, const struct csi_id *id, struct condition *out)
{
    json_t *overview, *ref = NULL;
    int err = ask_overview(s, &overview);

    set_condition(out, trouble_of(overview, id));
    json_decref(overview);
    if (err || out->message.abnormal)
        return err;
    err = csi_ref_describe(s, id, &ref);
    if (err)
        set_condition(out, pfs_err_message());
    else if (pfs_json_bool(ref, "over_quota"))
        set_condition(out, "it is full, so writes fail: expand the claim, or keep less history");
    else if (is_filled(s, id, pfs_json_uint(ref, "capacity_bytes")))
        set_condition(out, "it is full, so writes fail: expand the claim, or remove files");
    json_decref(ref);
    return err == PFS_ECANCELED ? err : 0;
}

/* --- volumes ---------------------------------------------------------------------------------- */

int csi_get_volume(struct csi_session *s, struct pfs_grpc_call *call,
                   const Csi__V1__ControllerGetVolumeRequest *request)
{
    Csi__V1__ControllerGetVolumeResponse response = CSI__V1__CONTROLLER_GET_VOLUME_RESPONSE__INIT;
    Csi__V1__ControllerGetVolumeResponse__VolumeStatus status =
        CSI__V1__CONTROLLER_GET_VOLUME_RESPONSE__VOLUME_STATUS__INIT;
    struct csi_volume_reply reply;
    struct condition condition;
    struct csi_item item;
    int err;

    if (!*request->volume_id)
        return pfs_fail(PFS_EINVAL, "the volume's id is missing");
    if ((err = csi_item_find(s, request->volume_id, &item)))
        return err;
    csi_volume_reply_init(&reply, &item);
    status.volume_condition = &condition.message;
    response.volume = &reply.volume;
    response.status = &status;
    err = find_condition(s, &item.id, &condition);
    if (!err)
        err = pfs_grpc_reply(call, &response.base);
    csi_item_release(&item);
    return err;
}

static int reply_volumes(struct pfs_grpc_call *call, struct page *page, const json_t *overview)
{
    Csi__V1__ListVolumesResponse response = CSI__V1__LIST_VOLUMES_RESPONSE__INIT;
    struct {
        Csi__V1__ListVolumesResponse__Entry entry;
        Csi__V1__ListVolumesResponse__VolumeStatus status;
        struct csi_volume_reply reply;
        struct condition condition;
    } *all = calloc(page->n + 1, sizeof(*all));
    int err = 0;

    response.entries = calloc(page->n + 1, sizeof(void *));
    if (!all || !response.entries)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; all && response.entries && i < page->n; i++) {
        csi__v1__list_volumes_response__entry__init(&all[i].entry);
        csi__v1__list_volumes_response__volume_status__init(&all[i].status);
        csi_volume_reply_init(&all[i].reply, &page->items[i]);
        set_condition(&all[i].condition, trouble_of(overview, &page->items[i].id));
        all[i].status.volume_condition = &all[i].condition.message;
        all[i].entry.volume = &all[i].reply.volume;
        all[i].entry.status = &all[i].status;
        response.entries[response.n_entries++] = &all[i].entry;
    }
    response.next_token = page->next_token;
    if (!err)
        err = pfs_grpc_reply(call, &response.base);
    free(response.entries);
    free(all);
    return err;
}

int csi_list_volumes(struct csi_session *s, struct pfs_grpc_call *call,
                     const Csi__V1__ListVolumesRequest *request)
{
    struct page page = {.source = ""};
    json_t *overview = NULL;
    int err = read_page(s, CSI_CLAIMS, request->max_entries, request->starting_token, &page);

    if (!err && page.n)
        err = ask_overview(s, &overview);
    if (!err)
        err = reply_volumes(call, &page, overview);
    json_decref(overview);
    free(page.items);
    return err;
}

/* --- snapshots -------------------------------------------------------------------------------- */

static int reply_snapshots(struct pfs_grpc_call *call, struct page *page)
{
    Csi__V1__ListSnapshotsResponse response = CSI__V1__LIST_SNAPSHOTS_RESPONSE__INIT;
    struct {
        Csi__V1__ListSnapshotsResponse__Entry entry;
        struct csi_snapshot_reply reply;
    } *all = calloc(page->n + 1, sizeof(*all));
    int err = 0;

    response.entries = calloc(page->n + 1, sizeof(void *));
    if (!all || !response.entries)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; all && response.entries && i < page->n; i++) {
        csi__v1__list_snapshots_response__entry__init(&all[i].entry);
        csi_snapshot_reply_init(&all[i].reply, &page->items[i]);
        all[i].entry.snapshot = &all[i].reply.snapshot;
        response.entries[response.n_entries++] = &all[i].entry;
    }
    response.next_token = page->next_token;
    if (!err)
        err = pfs_grpc_reply(call, &response.base);
    free(response.entries);
    free(all);
    return err;
}

/* This is how the snapshotter learns that a static snapshot is ready. */
static int find_snapshot(struct csi_session *s, const char *id, struct page *page)
{
    struct csi_item item;
    int err = csi_item_find(s, id, &item);

    page->max = 1;
    if (!err && item.id.is_snapshot)
        err = add_item(page, &item);
    csi_item_release(&item);
    return err == PFS_ENOENT ? 0 : err;
}

int csi_list_snapshots(struct csi_session *s, struct pfs_grpc_call *call,
                       const Csi__V1__ListSnapshotsRequest *request)
{
    struct page page = {.source = request->source_volume_id};
    int err = *request->snapshot_id ? find_snapshot(s, request->snapshot_id, &page)
                                    : read_page(s, CSI_SNAPSHOTS, request->max_entries,
                                                request->starting_token, &page);

    if (!err)
        err = reply_snapshots(call, &page);
    free(page.items);
    return err;
}
