#include "fs/node/known_safekeepers.h"

#include <stdlib.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "consensus/client/safekeeper_reports.h"
#include "fs/store/sealed.h"

#define OBJECT   "pageservers/safekeepers"
#define MAGIC    "pagefs-safekeepers"
#define VERSION  1
#define TEXT_MAX ((size_t)1 << 20)
#define ASK_MS   5000
#define STORE_NS (5 * PFS_NS_PER_S)

int pfs_known_safekeepers_ask(struct pfs_members *members, struct pfs_tls *tls,
                              struct pfs_trunks *trunks)
{
    static const uint8_t no_volume[16] = {1}; /* so that the reports are short */
    struct pfs_reports reports;
    unsigned answers = 0, missing = 0;
    int err = pfs_reports_ask_by(members, tls, trunks, no_volume, ASK_MS, &reports);

    if (err)
        return err;
    for (unsigned i = 0; i < members->n; i++)
        if (pfs_report_node(&reports.at[i], &members->at[i].node)) {
            answers++;
        } else {
            members->at[i].node = (struct pfs_peer_id){0};
            missing = i;
        }
    if (answers <= members->n / 2)
        err = pfs_fail(PFS_EBUSY, "only %u of %u safekeepers answer; %s: %s", answers, members->n,
                       reports.at[missing].address, reports.at[missing].why);
    pfs_reports_release(&reports);
    return err;
}

/* A damaged list is begun anew. The caller releases *doc. */
static int get(struct pfs_objstore *store, const struct pfs_obj_call *call, json_t **doc)
{
    struct pfs_obj_info info;
    struct pfs_buf text;
    int err;

    pfs_buf_init(&text, TEXT_MAX);
    err = pfs_obj_get(store, call, OBJECT, 0, UINT64_MAX, &text, &info);
    if (!err)
        err = pfs_sealed_parse(OBJECT, text.data, text.len, MAGIC, VERSION, doc);
    pfs_buf_release(&text);
    if (err != PFS_ENOENT && err != PFS_ECORRUPT)
        return err;
    *doc = json_object();
    return *doc ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* This overwrites entries that another pageserver has added meanwhile. That pageserver adds them
 * again at its next merge. */
static int put(struct pfs_objstore *store, const struct pfs_obj_call *call, const json_t *doc)
{
    char *text;
    size_t len;
    int err = pfs_sealed_text(OBJECT, MAGIC, VERSION, doc, &text, &len);

    if (err)
        return err;
    err = pfs_obj_put(store, call, OBJECT, text, len, PFS_OBJ_ALWAYS, NULL, NULL);
    free(text);
    return err;
}

static struct pfs_peer_id stored_node(const json_t *doc, const char *address)
{
    const json_t *j = json_object_get(doc, address);
    struct pfs_peer_id node;

    if (pfs_json_get_hex64(j, "id", &node.id) ||
        pfs_json_get_hex64(j, "incarnation", &node.incarnation))
        return (struct pfs_peer_id){0};
    return node;
}

int pfs_known_safekeepers_merge(struct pfs_objstore *store, struct pfs_members *members)
{
    const struct pfs_obj_call call = {.deadline_ns = pfs_mono_ns() + STORE_NS,
                                      .cancel = pfs_cancel_flag()};
    bool changed = false;
    json_t *doc = NULL;
    int err = get(store, &call, &doc);

    if (err)
        return err;
    for (struct pfs_member *m = members->at; m < members->at + members->n; m++) {
        const struct pfs_peer_id stored = stored_node(doc, m->address);

        if (m->node.id == 0) {
            m->node = stored;
        } else if (!pfs_peer_id_same(m->node, stored)) {
            changed = true;
            json_object_set_new(doc, m->address,
                                json_pack("{s:o, s:o}", "id", pfs_json_hex64(m->node.id),
                                          "incarnation", pfs_json_hex64(m->node.incarnation)));
        }
    }
    err = changed ? put(store, &call, doc) : 0;
    json_decref(doc);
    return err;
}
