#include "fs/node/writer_watch.h"

#include <stdio.h>
#include <time.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "consensus/client/safekeeper_reports.h"

#define LATELY_MS  10000 /* a writer heard from within this time may still be there */
#define PATIENT_MS 3000  /* a mount that has only looked at a branch lets go of it meanwhile */
#define GONE_LOOKS 5     /* a connection that breaks is made again meanwhile */
#define LOOK_MS    3000  /* a running writer is heard from several times meanwhile */
#define RETURN_MS  8000  /* a writer connects to safekeepers that are back within this time */
#define PAUSE_NS   (100 * 1000 * 1000)

/* Whether a safekeeper has had no connection from the branch's leader since it started. */
static bool is_unseen(const struct pfs_writer_query *q, const struct pfs_reports *reports,
                      uint32_t id)
{
    for (unsigned i = 0; i < reports->n; i++) {
        const json_t *branch = pfs_report_branch_of(&reports->at[i], q->uuid, id);
        const uint64_t term = pfs_json_uint(branch, "term");

        if (term > q->own_term && json_integer_value(json_object_get(branch, "heard_ms")) < 0)
            return true;
    }
    return false;
}

/* Get reports that can tell whether the branch has a writer. Safekeepers that were away may have
 * been restarted, and then can't until the writer has had time to find them. */
static int ask(struct pfs_writer_query *q, uint32_t branch, struct pfs_reports *out)
{
    int err = pfs_reports_ask_majority(&q->members, q->tls, q->uuid, out);

    if (err == PFS_EAGAIN) {
        q->away_ms = pfs_mono_ms();
    } else if (!err && q->away_ms && pfs_mono_ms() < q->away_ms + RETURN_MS &&
               is_unseen(q, out, branch)) {
        pfs_reports_release(out);
        err = pfs_fail(PFS_EAGAIN, "they have only just come back");
    }
    return err == PFS_EAGAIN
               ? pfs_context(err, "the safekeepers can't tell whether another mount writes")
               : err;
}

/* --- is a branch being written? --------------------------------------------------------------- */

/* Ask the safekeepers that know the newest term where the writer is. "": there is none. */
static int find_writer(struct pfs_writer_query *q, uint32_t id, char writer[128])
{
    struct pfs_reports reports;
    uint64_t newest = 0;
    int err = ask(q, id, &reports);

    *writer = '\0';
    if (err)
        return err;
    for (unsigned i = 0; i < reports.n; i++) {
        const json_t *branch = pfs_report_branch_of(&reports.at[i], q->uuid, id);
        const uint64_t term = pfs_json_uint(branch, "term");
        const bool connected = pfs_json_bool(branch, "connected");

        if (term < newest || (term == newest && !connected))
            continue;
        newest = term;
        snprintf(writer, 128, "%s",
                 connected ? json_string_value(json_object_get(branch, "writer")) : "");
    }
    pfs_reports_release(&reports);
    return 0;
}

int pfs_writer_at(struct pfs_writer_query *q, uint32_t branch, bool patient)
{
    const struct timespec pause = {.tv_nsec = PAUSE_NS};
    const uint64_t until_ms = pfs_mono_ms() + (patient ? PATIENT_MS : 0);
    char writer[128];
    int err = find_writer(q, branch, writer);

    while ((err == PFS_EAGAIN || *writer) && pfs_mono_ms() < until_ms) {
        nanosleep(&pause, NULL);
        err = find_writer(q, branch, writer);
    }
    if (err || !*writer)
        return err;
    return pfs_fail(
        PFS_EBUSY,
        "another mount, at %s, writes to it; unmount it there, or take over with -o takeover",
        writer);
}

void pfs_writer_judge(const struct pfs_reports *reports, const uint8_t uuid[16], uint32_t branch,
                      uint64_t timeout_ms, struct pfs_writer_news *out)
{
    unsigned heard = 0, missed = 0, unseen = 0;
    char port[8];

    *out = (struct pfs_writer_news){0};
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
            heard++;
            (void)!pfs_address_split(pfs_json_string(b, "writer"), out->host, port);
        }
    }
    if (heard > reports->n / 2)
        out->state = PFS_WRITER_HEARD;
    else if (missed + unseen > reports->n / 2)
        out->state = missed > reports->n / 2 ? PFS_WRITER_MISSED : PFS_WRITER_UNSEEN;
}
