#include "apps/ha/writer_liveness.h"

#include "base/bytes.h"
#include "base/json.h"

void pfs_writer_judge(const struct pfs_reports *reports, const uint8_t uuid[16], uint32_t branch,
                      uint64_t timeout_ms, struct pfs_writer_liveness *out)
{
    unsigned heard = 0, missed = 0, unseen = 0;
    uint64_t silences[PFS_MEMBERS_MAX] = {0}; /* of those that hear it, ascending */
    char port[8];

    *out = (struct pfs_writer_liveness){0};
    for (unsigned i = 0; i < reports->n; i++) {
        const json_t *b = pfs_report_branch_of(&reports->at[i], uuid, branch);
        const json_int_t heard_ms = b ? json_integer_value(json_object_get(b, "heard_ms")) : -1;

        if (!pfs_report_is_from_member(&reports->at[i]))
            continue;
        out->term = pfs_max64(out->term, pfs_json_uint(b, "term"));
        if (heard_ms < 0) {
            unseen++;
        } else if ((uint64_t)heard_ms > timeout_ms || !pfs_json_bool(b, "connected")) {
            missed++;
        } else {
            unsigned at = heard++;

            for (; at > 0 && silences[at - 1] > (uint64_t)heard_ms; at--)
                silences[at] = silences[at - 1];
            silences[at] = (uint64_t)heard_ms;
            if (!*out->host || !pfs_address_is_loopback(pfs_json_string(b, "writer")))
                (void)!pfs_address_split(pfs_json_string(b, "writer"), out->host, port);
        }
    }
    out->silence_ms = silences[reports->n / 2];
    if (heard > reports->n / 2)
        out->state = PFS_WRITER_HEARD;
    else if (missed + unseen > reports->n / 2)
        out->state = missed > reports->n / 2 ? PFS_WRITER_MISSED : PFS_WRITER_UNSEEN;
}
