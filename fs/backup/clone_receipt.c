#include "fs/backup/clone_receipt.h"

#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "fs/layout/generations.h"
#include "fs/remote/remote.h"
#include "fs/store/sealed.h"

#define MAGIC  "pagefs-receipt"
#define PREFIX "sent-"

static struct pfs_path receipt_name(uint64_t place)
{
    return pfs_path(PREFIX "%016" PRIx64, place);
}

static int read_receipt(const struct pfs_clone_source *source, const char *name, json_t **doc)
{
    return source->store ? pfs_generations_get_note(source->store, name, doc)
                         : pfs_sealed_read(source->io, name, MAGIC, 1, doc);
}

int pfs_clone_receipt_leave(const struct pfs_clone_source *source, uint64_t place, uint64_t state,
                            const struct pfs_root *root)
{
    const struct pfs_path name = receipt_name(place);
    json_t *doc = json_pack("{s:o, s:{}}", "state", pfs_json_hex64(state), "layers");
    int err;

    if (!doc)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_json_set_uint(doc, "number", root->generation);
    pfs_json_set_uint(doc, "time_ns", pfs_wall_ns());
    for (unsigned i = 0; i < root->n_branches; i++)
        json_object_set_new(json_object_get(doc, "layers"),
                            pfs_path("%" PRIu32, root->branches[i].id).s,
                            pfs_json_hex64(root->branches[i].flushed));
    err = source->store ? pfs_generations_put_note(source->store, name.s, doc)
                        : pfs_sealed_write(source->io, ".", name.s, MAGIC, 1, doc);
    json_decref(doc);
    return err;
}

bool pfs_clone_receipt_is_for(const struct pfs_clone_source *source, uint64_t place, uint64_t state)
{
    uint64_t noted;
    json_t *doc;
    int err = read_receipt(source, receipt_name(place).s, &doc);

    if (err)
        return false;
    err = pfs_json_get_hex64(doc, "state", &noted);
    json_decref(doc);
    return !err && noted == state;
}

uint64_t pfs_clone_receipt_number(const struct pfs_clone_source *source, uint64_t place)
{
    uint64_t number;
    json_t *doc;

    if (read_receipt(source, receipt_name(place).s, &doc))
        return 0;
    number = pfs_json_uint(doc, "number");
    json_decref(doc);
    return number;
}

struct reach {
    struct pfs_clone_source source;
    uint32_t branch;
    uint64_t now_ns;
    pfs_lsn lsn;
};

static int note_receipt(void *ctx, const char *name)
{
    struct reach *r = ctx;
    uint64_t time_ns, apart_ns;
    pfs_lsn lsn;
    json_t *doc;
    int err;

    if (strncmp(name, PREFIX, strlen(PREFIX)) != 0)
        return 0;
    err = read_receipt(&r->source, name, &doc);
    if (err) /* the next clone replaces a damaged one */
        return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
    time_ns = pfs_json_uint(doc, "time_ns"); /* by another machine's clock, which may be ahead */
    apart_ns = pfs_max64(time_ns, r->now_ns) - pfs_min64(time_ns, r->now_ns);
    err =
        pfs_json_get_hex64(json_object_get(doc, "layers"), pfs_path("%" PRIu32, r->branch).s, &lsn);
    if (!err && apart_ns < PFS_RECEIPT_LAPSE_NS)
        r->lsn = pfs_max64(r->lsn, lsn);
    json_decref(doc);
    return 0;
}

static int note_object(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    (void)info;
    return note_receipt(ctx, name + strlen(PFS_BUNDLE_DIR));
}

pfs_lsn pfs_clone_receipts_reach(struct pfs_io *io, struct pfs_remote *remote, uint32_t branch,
                                 uint64_t now_ns)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct reach r = {.source = {.io = io, .store = remote ? pfs_remote_store(remote) : NULL},
                      .branch = branch,
                      .now_ns = now_ns};
    const int err =
        remote ? pfs_obj_list(r.source.store, &call, PFS_BUNDLE_DIR PREFIX, "", note_object, &r)
               : io->ops->list(io, ".", note_receipt, &r);

    return err ? PFS_LSN_MAX : r.lsn;
}
