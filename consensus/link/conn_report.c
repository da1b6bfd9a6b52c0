/* Asking safekeepers for their reports: several at once, in the caller's thread. */
#include <assert.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "consensus/link/conn_impl.h"
#include "consensus/link/trunks.h"
#include "consensus/members.h"

#define MEANWHILE_MS 100

static void ring(void *bell_fd)
{
    (void)eventfd_write(*(int *)bell_fd, 1);
}

/* Open channels where there are trunks. They make *bell_fd readable; -1: there are none. Where a
 * trunk is missing, a new connection finds out whether the safekeeper is, too. */
static void use_trunks(const struct pfs_report_request *requests, unsigned n,
                       struct pfs_trunks *trunks, const struct pfs_greeting *own, int *bell_fd,
                       struct pfs_conn **conns)
{
    *bell_fd = trunks ? eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC) : -1;
    for (unsigned i = 0; i < n && *bell_fd >= 0; i++)
        conns[i] = pfs_trunks_try(trunks, requests[i].address, own,
                                  (struct pfs_channel_watcher){ring, bell_fd});
}

/* Connect, or go on receiving. Errors: PFS_EAGAIN the report hasn't arrived yet. */
static int advance(struct pfs_report_request *r, struct pfs_conn **conn, struct pfs_tls *tls,
                   const struct pfs_greeting *own, bool late)
{
    const char *text = NULL;
    size_t len;

    if (!*conn && !pfs_dial_would_block(r->address)) {
        const int err = pfs_conn_connect(r->address, tls, own, conn);

        if (err)
            return pfs_context(err, "safekeeper");
    }
    if (*conn) {
        pfs_conn_step(*conn, pfs_mono_ms());
        text = pfs_conn_report(*conn, &len);
    }
    if (text) {
        r->text = pfs_text_of(text, len);
        return r->text ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
    }
    if (*conn && (*conn)->state == PFS_CONN_CLOSED)
        return pfs_fail(PFS_EIO, "safekeeper %s: %s", r->address, (*conn)->why);
    if (!late)
        return PFS_EAGAIN;
    return pfs_fail(PFS_EIO, "safekeeper %s: %s", r->address,
                    *conn ? "it doesn't answer in time" : "the name server doesn't answer");
}

void pfs_conn_ask_reports(struct pfs_report_request *requests, unsigned n, struct pfs_tls *tls,
                          const uint8_t uuid[16], const struct pfs_report_wait *wait)
{
    struct pfs_greeting own = {.role = PFS_ROLE_TOOL, .want = PFS_WANT_REPORT};
    struct pfs_conn *conns[PFS_MEMBERS_MAX] = {0};
    const uint64_t began_ms = pfs_mono_ms();
    uint64_t end_ms = began_ms + wait->timeout_ms;
    unsigned answered = 0;
    unsigned done = 0; /* a bit for each request */
    int bell_fd;

    assert(n <= PFS_MEMBERS_MAX);
    memcpy(own.uuid, uuid, 16);
    use_trunks(requests, n, wait->trunks, &own, &bell_fd, conns);
    for (;;) {
        const uint64_t now_ms = pfs_mono_ms();
        struct pollfd fds[PFS_MEMBERS_MAX + 1];
        uint64_t until_ms = wait->meanwhile ? now_ms + MEANWHILE_MS : UINT64_MAX;
        unsigned n_fds = 0;
        eventfd_t rings;

        if (bell_fd >= 0) {
            (void)eventfd_read(bell_fd, &rings);
            fds[n_fds++] = (struct pollfd){bell_fd, POLLIN, 0};
        }
        for (unsigned i = 0; i < n; i++) {
            struct pfs_report_request *r = &requests[i];

            if (done & 1U << i)
                continue;
            r->err = advance(r, &conns[i], tls, &own, now_ms >= end_ms);
            if (r->err != PFS_EAGAIN) {
                snprintf(r->why, sizeof(r->why), "%s", r->err ? pfs_err_message() : "");
                pfs_conn_free(conns[i]);
                done |= 1U << i;
                answered += !r->err;
            } else if (conns[i]) {
                const uint32_t events = pfs_conn_events(conns[i]);

                if (!conns[i]->channel)
                    fds[n_fds++] = (struct pollfd){conns[i]->fd, (short)events, 0};
                else if (pfs_conn_is_ready(conns[i], events))
                    until_ms = 0;
                until_ms = pfs_min64(until_ms, pfs_conn_due_ms(conns[i]));
            } else {
                until_ms = pfs_min64(until_ms, now_ms + PFS_DIAL_POLL_MS);
            }
        }
        if (done == (1U << n) - 1)
            break;
        if (wait->minority_ms && answered > n / 2)
            end_ms = pfs_min64(end_ms, began_ms + wait->minority_ms);
        if (wait->meanwhile && !wait->meanwhile(wait->ctx))
            end_ms = 0;
        (void)poll(fds, n_fds, pfs_timeout_ms(pfs_mono_ms(), pfs_min64(until_ms, end_ms)));
    }
    if (bell_fd >= 0)
        close(bell_fd);
}

int pfs_conn_ask_report(const char *address, struct pfs_tls *tls, const uint8_t uuid[16],
                        unsigned timeout_ms, char **text_out)
{
    struct pfs_report_request request = {.address = address};

    pfs_conn_ask_reports(&request, 1, tls, uuid,
                         &(struct pfs_report_wait){.timeout_ms = timeout_ms});
    *text_out = request.text;
    return request.err; /* its message is still this thread's */
}
