#include "consensus/client/journal_purge.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "consensus/client/report.h"
#include "consensus/link/conn.h"

#define WAIT_MS 5000
#define STEP_MS 100

/* Errors: PFS_EAGAIN it has some; PFS_EIO it doesn't tell. */
static int check_gone(const char *address, struct pfs_tls *tls, const uint8_t uuid[16])
{
    json_t *doc;
    char *text;
    int err = pfs_conn_ask_report(address, tls, uuid, WAIT_MS, &text);

    if (err)
        return pfs_fail(PFS_EIO, "%s", pfs_err_message());
    doc = json_loads(text, 0, NULL);
    free(text);
    if (!json_is_array(json_object_get(doc, "volumes")))
        err = pfs_fail(PFS_EIO, "its report makes no sense");
    else if (pfs_report_find_volume(doc, uuid))
        err = pfs_fail(PFS_EAGAIN, "it still has journal data");
    json_decref(doc);
    return err;
}

static int step(struct pfs_conn *conn)
{
    struct pollfd fd = {.fd = pfs_conn_fd(conn), .events = (short)pfs_conn_events(conn)};

    (void)poll(&fd, 1, STEP_MS);
    pfs_conn_step(conn, pfs_mono_ms());
    return pfs_conn_state(conn) == PFS_CONN_CLOSED ? pfs_fail(PFS_EIO, "%s", pfs_conn_why(conn))
                                                   : pfs_canceled();
}

/* The message has no answer, so the report must show its effect. */
static int tell(struct pfs_conn *conn, const char *address, struct pfs_tls *tls,
                const uint8_t uuid[16])
{
    const uint64_t until_ms = pfs_mono_ms() + WAIT_MS;
    struct pfs_message m = {.type = PFS_MSG_LIVE, .from.id = 1, .term = 1, .end = PFS_LIVE_NOTHING};
    struct pfs_segment_id whose = {.branch = 0};
    int err = 0;

    while (!err && pfs_conn_state(conn) != PFS_CONN_OPEN)
        err = pfs_mono_ms() < until_ms ? step(conn) : pfs_fail(PFS_EIO, "no answer");
    if (err)
        return err;
    memcpy(whose.uuid, uuid, 16);
    m.to = pfs_conn_greeting(conn)->node;
    pfs_conn_send(conn, &whose, &m);
    do {
        err = step(conn);
        if (!err)
            err = check_gone(address, tls, uuid);
    } while (err == PFS_EAGAIN && pfs_mono_ms() < until_ms);
    return err;
}

int pfs_journals_purge(const char *address, struct pfs_tls *tls, const uint8_t uuid[16])
{
    struct pfs_greeting own = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_TALK};
    struct pfs_conn *conn;
    int err = check_gone(address, tls, uuid);

    memcpy(own.uuid, uuid, 16);
    if (err == PFS_EAGAIN && !(err = pfs_conn_connect(address, tls, &own, &conn))) {
        err = tell(conn, address, tls, uuid);
        pfs_conn_free(conn);
    }
    return err && err != PFS_ECANCELED ? pfs_context(PFS_EAGAIN, "safekeeper %s", address) : err;
}
