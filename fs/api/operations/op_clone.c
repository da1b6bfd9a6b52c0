/* The request "clone", which copies a volume to an object store. Its fields `to` and `options` name
 * an object store, in the form that objstore.h describes. */
#include "base/clock.h"
#include "base/human_text.h"
#include "base/waiting.h"
#include "fs/api/operation.h"
#include "fs/api/volume_backup.h"

/* Only the calls by the request's own thread reach the command that waits. */
static void show_progress(void *began_ns, uint64_t done_bytes, uint64_t total_bytes)
{
    if (total_bytes > 0)
        pfs_waiting_set_work(
            *(const uint64_t *)began_ns,
            pfs_path("copying, %s of %s", pfs_bytes(done_bytes).s, pfs_bytes(total_bytes).s).s);
}

static int clone_to(struct pfs_node *node, const json_t *request, json_t *answer)
{
    const char *to = pfs_arg_text(request, "to");
    const unsigned flags =
        (pfs_json_bool(request, "force") ? PFS_CLONE_FORCE : PFS_CLONE_IN_SERVICE) |
        (pfs_json_bool(request, "arriving") ? PFS_CLONE_MOVE : 0);
    const struct pfs_keep_rule keep = {.is_given = pfs_arg_given(request, "keep_ns"),
                                       .keep_ns = pfs_json_uint(request, "keep_ns"),
                                       .report = json_object()};
    struct pfs_consent consent = {.names = PFS_BACKUP_OBSTACLES};
    uint64_t began_ns = pfs_mono_ns();
    struct pfs_clone_stats stats;
    struct pfs_objstore *store;
    int err = pfs_consent_give(&consent, pfs_arg_text(request, "ignore"));

    if (!err)
        err = pfs_objstore_open(to, pfs_arg_text(request, "options"), &store);
    if (err) {
        json_decref(keep.report);
        return err;
    }
    err = pfs_volume_back_up(node, store,
                             (struct pfs_clone_how){.flags = flags,
                                                    .keep = keep,
                                                    .consent = &consent,
                                                    .progress = show_progress,
                                                    .ctx = &began_ns},
                             &stats);
    json_object_set_new(answer, "expiry", keep.report);
    pfs_objstore_close(store);
    pfs_json_set_text(answer, "store", to);
    pfs_json_set_clone(answer, &stats);
    return err;
}

void pfs_json_set_clone(json_t *j, const struct pfs_clone_stats *stats)
{
    pfs_json_set_uint(j, "sequence", stats->sequence);
    pfs_json_set_uint(j, "branches", stats->branches);
    pfs_json_set_uint(j, "layers", stats->layers);
    pfs_json_set_uint(j, "layers_copied", stats->layers_copied);
    pfs_json_set_uint(j, "bytes", stats->bytes);
    pfs_json_set_uint(j, "bytes_copied", stats->bytes_copied);
    pfs_json_set_uint(j, "journal_copied", stats->journal_copied);
    pfs_json_set_uint(j, "lost_blocks", stats->lost_blocks);
    pfs_json_set_uint(j, "held", stats->held);
    pfs_json_set_uint(j, "held_complete", stats->held_complete);
    pfs_json_set_bool(j, "incomplete", stats->is_incomplete);
    pfs_json_set_text(j, "lost_branch", stats->lost_in.branch);
    pfs_json_set_text(j, "lost_snapshot", stats->lost_in.snapshot);
    pfs_json_set_text(j, "outside", stats->outside);
    pfs_json_set_text(j, "stale", stats->stale);
    pfs_json_set_bool(j, "went_back", stats->went_back);
    pfs_json_set_uint(j, "resent", stats->resent);
    pfs_json_set_uint(j, "lost_earlier", stats->lost_earlier);
}

/* clang-format off */
const struct pfs_operation pfs_clone_operations[] = {
    {"clone", clone_to,
     .fields = {{"to", .required = true}, {"options"}, {"force", PFS_FIELD_BOOL},
                {"arriving", PFS_FIELD_BOOL}, {"keep_ns", PFS_FIELD_SPAN}, {"ignore"}},
     .role = PFS_MAY_OWN, .uses_host = true},
    {0},
};
