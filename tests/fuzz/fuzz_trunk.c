/* Any frames on a trunk, in any pieces: no assertion may fail, and each channel is freed once.
 *
 *   byte 0  bit 0  we have accepted the trunk, else we have made it, and opened some channels
 *           bit 1  the checksums of frames are put right
 *           bit 2  the channels are read
 *   byte 1  the pieces: 1 to 256 bytes
 *   then the frames */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "consensus/link/conn_impl.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define CHANNELS 4

static void ready(void *slot)
{
    assert(*(struct pfs_conn **)slot);
}

static bool accept_channel(void *ctx, struct pfs_conn *conn, struct pfs_channel_watcher *out)
{
    struct pfs_conn **slots = ctx;

    for (unsigned i = 0; i < CHANNELS; i++)
        if (!slots[i]) {
            slots[i] = conn;
            *out = (struct pfs_channel_watcher){ready, &slots[i]};
            return true;
        }
    return false;
}

static void mend(unsigned char *p, size_t size)
{
    for (size_t at = 0; at + PFS_FRAME_HEADER <= size;) {
        const uint32_t kind = pfs_get32(p + at + 8), value = pfs_get32(p + at + 12);

        pfs_frame_encode(pfs_get32(p + at + 4), kind, value, p + at);
        at += PFS_FRAME_HEADER + (kind == PFS_FRAME_DATA ? (size_t)value : 0);
    }
}

static void serve(struct pfs_conn **slot)
{
    struct pfs_segment_id whose;
    struct pfs_message m;

    pfs_conn_step(*slot, 1);
    while (pfs_conn_next(*slot, &whose, &m))
        assert(pfs_message_check(&m) == 0);
    if (pfs_conn_state(*slot) == PFS_CONN_CLOSED) {
        pfs_conn_free(*slot);
        *slot = NULL;
    }
}

static void feed(struct pfs_conn *c, struct pfs_trunk *t, struct pfs_conn **slots,
                 const unsigned char *bytes, size_t size, size_t piece)
{
    for (size_t at = 0, n; at < size && (n = pfs_conn_input_space(c)) > 0; at += n) {
        n = pfs_min64(pfs_min64(n, piece), size - at);
        memcpy(c->in.data + c->in.end, bytes + at, n);
        pfs_conn_input(c, n);
        pfs_trunk_receive(t);
        assert(pfs_conn_buf_len(&c->in) < PFS_FRAME_HEADER + PFS_FRAME_DATA_MAX);
        for (unsigned i = 0; slots && i < CHANNELS; i++)
            if (slots[i])
                serve(&slots[i]);
        pfs_trunk_flush(t);
        pfs_conn_buf_drop(&c->out, pfs_conn_queued(c)); /* the socket takes it all */
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct pfs_greeting keeper = {PFS_ROLE_SAFEKEEPER, PFS_WANT_TALK, .node = {1, 1}};
    const struct pfs_greeting writer = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_TALK};
    const struct pfs_greeting trunk = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_CHANNELS};
    struct pfs_conn *slots[CHANNELS] = {0}, *c;
    struct pfs_trunk *t;
    unsigned char *bytes;

    if (size < 2)
        return 0;
    bytes = malloc(size);
    c = pfs_conn_make(-1, NULL, data[0] & 1 ? NULL : "host", data[0] & 1 ? &keeper : &trunk);
    if (!bytes || !c)
        abort();
    pfs_conn_begin(c);
    c->greeting = c->accepted ? trunk : keeper;
    c->phase = PFS_PHASE_TALK;
    c->state = PFS_CONN_OPEN;
    t = pfs_trunk_create(c, &(struct pfs_trunk_config){.accept = accept_channel, .ctx = slots});
    for (unsigned i = 0; i < CHANNELS && !c->accepted; i++)
        if (pfs_trunk_open(t, &writer, (struct pfs_channel_watcher){ready, &slots[i]}, &slots[i]))
            abort();
    memcpy(bytes, data + 2, size - 2);
    if (data[0] & 2)
        mend(bytes, size - 2);
    feed(c, t, data[0] & 4 ? slots : NULL, bytes, size - 2, 1 + (size_t)data[1]);
    pfs_trunk_destroy(t, "the input is over");
    for (unsigned i = 0; i < CHANNELS; i++)
        pfs_conn_free(slots[i]);
    pfs_conn_free(c);
    free(bytes);
    return 0;
}
