#include "apps/csi/csi_record.h"

#include <stdio.h>
#include <string.h>

#include "base/cancel.h"
#include "base/path.h"
#include "fs/client/client.h"

#define ASK_S 300 /* for a caller without a deadline */

/* --- requests --------------------------------------------------------------------------------- */

void csi_session_release(struct csi_session *s)
{
    pfs_client_close(s->prefix);
    pfs_client_close(s->volume);
    s->prefix = s->volume = NULL;
}

static int find_client(struct csi_session *s, const char *volume, struct pfs_client **out)
{
    int err = 0;

    if (!volume) {
        err = s->prefix ? 0 : pfs_client_open_prefix(s->volumes, &s->prefix);
    } else if (!s->volume || strcmp(s->volume_name, volume) != 0) {
        pfs_client_close(s->volume);
        snprintf(s->volume_name, sizeof(s->volume_name), "%s", volume);
        /* Never by way of a mount on this node, which has fewer rights and may be paused. */
        err = pfs_client_open_served(pfs_path("%s/%s", s->volumes, volume).s, &s->volume);
    }
    *out = volume ? s->volume : s->prefix;
    return err;
}

int csi_ask(struct csi_session *s, const char *volume, json_t *request, json_t **reply)
{
    struct pfs_client *client = NULL;
    json_t *answer = NULL;
    int err = request ? find_client(s, volume, &client)
                      : pfs_fail(PFS_EINVAL, "a name is not UTF-8, or memory ran out");

    if (!err)
        err = pfs_client_call(client, request, ASK_S, &answer);
    if (err == PFS_ECANCELED && !pfs_canceled())
        err =
            pfs_fail(PFS_EIO, "no pageserver of %s has answered for %d seconds", s->volumes, ASK_S);
    json_decref(request);
    if (reply)
        *reply = answer;
    else
        json_decref(answer);
    return err;
}

/* --- records ---------------------------------------------------------------------------------- */

static int ask_records(struct csi_session *s, json_t *request, json_t **reply)
{
    const int err = csi_ask(s, NULL, request, reply);

    /* Callers take these for facts about the item, but here they are troubles of the store. */
    return err == PFS_ENOENT || err == PFS_EEXIST ? PFS_EIO : err;
}

int csi_record_get(struct csi_session *s, const char *kind, const char *key, json_t **value,
                   uint64_t *version)
{
    json_t *reply;
    const int err = ask_records(
        s, json_pack("{s:s, s:s, s:s}", "op", "record.get", "kind", kind, "key", key), &reply);

    *version = pfs_json_uint(reply, "version");
    *value = *version ? json_incref(json_object_get(reply, "value")) : NULL;
    json_decref(reply);
    return err;
}

int csi_record_put(struct csi_session *s, const char *kind, const char *key, const json_t *value,
                   uint64_t *version)
{
    json_t *reply;
    const int err =
        ask_records(s,
                    json_pack("{s:s, s:s, s:s, s:I, s:O?}", "op", "record.put", "kind", kind, "key",
                              key, "version", (json_int_t)*version, "value", value),
                    &reply);

    if (!err)
        *version = pfs_json_uint(reply, "version");
    json_decref(reply);
    return err;
}

int csi_record_each(struct csi_session *s, const char *kind, const char *group, const char *after,
                    csi_record_fn *visit, void *ctx)
{
    json_t *page = NULL;
    int err;

    do {
        json_t *request = json_pack("{s:s, s:s, s:s*, s:s*}", "op", "record.list", "kind", kind,
                                    "group", group, "after", after);
        const json_t *record;

        json_decref(page); /* `after` was borrowed from it */
        err = ask_records(s, request, &page);
        after = NULL;
        for (size_t i = 0; !err && (record = json_array_get(json_object_get(page, "records"), i));
             i++) {
            after = pfs_json_string(record, "key");
            err = visit(ctx, after, json_object_get(record, "value"),
                        pfs_json_uint(record, "version"));
        }
    } while (!err && after && pfs_json_bool(page, "more"));
    json_decref(page);
    return err;
}
