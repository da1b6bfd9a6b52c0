/* Any bytes on a plain connection, in any pieces: no assertion may fail, memory stays within what
 * came, and what is queued within its bound, whatever is answered.
 *
 *   byte 0  bit 0  we have accepted the connection, else we have made it
 *           bit 1  magics and checksums are put right, so that what stands behind them is reached
 *           bit 2  we want a report
 *           bit 3  each message is answered with much data
 *   byte 1  the pieces: 1 to 256 bytes
 *   then what comes: a greeting, then messages or a report */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "consensus/link/conn_impl.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define ANSWER_BYTES (UINT32_C(256) << 10)

static size_t mend_greeting(unsigned char *p, size_t size)
{
    if (size < PFS_GREETING_BYTES)
        return size;
    memcpy(p + 8, "pfsnet\n", 8);
    p[16] = PFS_GREETING_VERSION;
    pfs_put64(p, pfs_checksum(p + 8, PFS_GREETING_BYTES - 8));
    return PFS_GREETING_BYTES;
}

/* Returns its length. */
static size_t mend_message(unsigned char *p, size_t size)
{
    size_t body, data;

    if (size < PFS_WIRE_HEADER)
        return size;
    memcpy(p + 8, "pfsmsg\n", 8);
    p[16] = PFS_WIRE_VERSION;
    body = pfs_get16(p + 18);
    data = pfs_get32(p + 20);
    if (body > size - PFS_WIRE_HEADER || data > size - PFS_WIRE_HEADER - body)
        return size;
    pfs_put64(p + 24, data > 0 ? pfs_checksum(p + PFS_WIRE_HEADER + body, data) : 0);
    pfs_put64(p, pfs_checksum(p + 8, PFS_WIRE_HEADER - 8 + body));
    return PFS_WIRE_HEADER + body + data;
}

static void answer(struct pfs_conn *c, const struct pfs_segment_id *whose)
{
    static const unsigned char zeros[ANSWER_BYTES];
    const struct pfs_message m = {.type = PFS_MSG_DATA,
                                  .from = {1, 1},
                                  .to = {2, 2},
                                  .term = 1,
                                  .begin = 8,
                                  .end = 8 + ANSWER_BYTES,
                                  .data = zeros,
                                  .data_len = ANSWER_BYTES};

    pfs_conn_send(c, whose, &m);
}

static void take(struct pfs_conn *c, bool answers)
{
    struct pfs_segment_id whose;
    struct pfs_message m;
    const char *report;
    size_t len = 0;

    while (pfs_conn_next(c, &whose, &m)) {
        assert(pfs_conn_state(c) == PFS_CONN_OPEN && pfs_message_check(&m) == 0);
        if (answers)
            answer(c, &whose);
        assert(!c->accepted ||
               pfs_conn_queued(c) < PFS_CONN_QUEUE_MAX + ANSWER_BYTES + PFS_WIRE_HEAD_MAX);
        if (!c->accepted) /* the socket takes it all */
            pfs_conn_buf_drop(&c->out, pfs_conn_queued(c));
    }
    report = pfs_conn_report(c, &len);
    assert(!report || len <= pfs_conn_buf_len(&c->in));
}

static void feed(struct pfs_conn *c, const unsigned char *bytes, size_t size, size_t piece,
                 bool answers)
{
    size_t at = 0;

    while (at < size && pfs_conn_state(c) != PFS_CONN_CLOSED) {
        size_t n = pfs_conn_input_space(c);

        assert(c->phase != PFS_PHASE_GREETING || n <= PFS_GREETING_BYTES);
        if (n == 0)
            break; /* it is paused, or has all that it wants */
        if (n > piece)
            n = piece;
        if (n > size - at)
            n = size - at;
        memcpy(c->in.data + c->in.end, bytes + at, n);
        at += n;
        pfs_conn_input(c, n);
        take(c, answers);
        assert(c->in.cap <= 4 * (PFS_CONN_READ + at));
    }
    pfs_conn_input_end(c);
    take(c, answers);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct pfs_greeting own = {.want = PFS_WANT_TALK, .node = {1, 1}};
    struct pfs_conn *c;
    unsigned char *bytes;

    if (size < 2)
        return 0;
    own.role = data[0] & 1 ? PFS_ROLE_SAFEKEEPER : PFS_ROLE_WRITER;
    if (data[0] & 4 && !(data[0] & 1))
        own = (struct pfs_greeting){.role = PFS_ROLE_TOOL, .want = PFS_WANT_REPORT};
    memset(own.uuid, 0x11, sizeof(own.uuid));
    bytes = malloc(size);
    c = pfs_conn_make(-1, NULL, data[0] & 1 ? NULL : "host", &own);
    if (!bytes || !c)
        abort();
    memcpy(bytes, data + 2, size - 2);
    if (data[0] & 2)
        for (size_t at = mend_greeting(bytes, size - 2); at < size - 2;)
            at += mend_message(bytes + at, size - 2 - at);
    pfs_conn_begin(c);
    feed(c, bytes, size - 2, 1 + (size_t)data[1], data[0] & 8);
    pfs_conn_free(c);
    free(bytes);
    return 0;
}
