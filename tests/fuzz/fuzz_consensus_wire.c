/* Any bytes as a message. The first byte says whether checksums and header are put right first, so
 * that what stands behind them is reached. What is accepted is encoded again, the same bytes, and
 * given to an acceptor or a proposer: whatever it says, no assertion of theirs may fail. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "consensus/acceptor.h"
#include "consensus/proposer.h"
#include "consensus/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct pfs_config config = {
    .generation = 1, .now = {.n = 3, .at = {{{1, 1}, "a"}, {{2, 1}, "b"}, {{3, 1}, "c"}}}};

static void mend(unsigned char *p, size_t size)
{
    size_t body, data;

    if (size < PFS_WIRE_HEADER)
        return;
    memcpy(p + 8, "pfsmsg\n", 8);
    p[16] = PFS_WIRE_VERSION;
    body = pfs_get16(p + 18);
    data = pfs_get32(p + 20);
    if (pfs_get32(p + 52) > 0) { /* packed: what comes out may have any checksum */
        if (body <= size - PFS_WIRE_HEADER)
            pfs_put64(p, pfs_checksum(p + 8, PFS_WIRE_HEADER - 8 + body));
        return;
    }
    if (body > size - PFS_WIRE_HEADER || data > size - PFS_WIRE_HEADER - body)
        return;
    pfs_put64(p + 24, data > 0 ? pfs_checksum(p + PFS_WIRE_HEADER + body, data) : 0);
    pfs_put64(p, pfs_checksum(p + 8, PFS_WIRE_HEADER - 8 + body));
}

static void encode_again(const unsigned char *bytes, const struct pfs_wire_header *header,
                         const struct pfs_message *m)
{
    unsigned char again[PFS_WIRE_HEAD_MAX];
    size_t len = pfs_wire_encode(m, &header->whose, again);
    char text[PFS_MESSAGE_STR_MAX];

    if (header->packed_len > 0)
        pfs_wire_say_packed(again, len, header->packed_len);
    assert(len == PFS_WIRE_HEADER + header->body_len);
    assert(memcmp(again, bytes, len) == 0);
    pfs_message_print(m, text);
    assert(strlen(text) < sizeof(text));
}

/* The same message twice, to an acceptor that holds [100, 200) in term 5. */
static void give_to_acceptor(const struct pfs_message *m)
{
    struct pfs_acceptor_state state;
    struct pfs_acceptor a;
    struct pfs_actions out;

    pfs_acceptor_state_init(&state, (struct pfs_peer_id){1, 1});
    state.term = 5;
    state.leader = 77;
    state.first = 100;
    state.commit = 150;
    state.config = config;
    state.history = (struct pfs_terms){2, {{3, 100}, {5, 180}}};
    if (pfs_acceptor_init(&a, &state, 200))
        abort();
    for (int i = 0; i < 2; i++) {
        out.n = 0;
        pfs_acceptor_receive(&a, m, &out);
        for (unsigned k = 0; k < out.n; k++)
            assert(out.at[k].kind != PFS_ACT_SEND || pfs_message_check(&out.at[k].msg) == 0);
    }
}

static void give_to_proposer(const struct pfs_message *m)
{
    struct pfs_proposer_start start = {
        .id = 77, .config = &config, .first = 100, .have = 150, .trim = 100};
    struct pfs_proposer p;
    struct pfs_actions out;

    out.n = 0;
    pfs_proposer_init(&p, &start, &out);
    for (int i = 0; i < 3; i++) {
        out.n = 0;
        pfs_proposer_receive(&p, m, &out);
        for (unsigned k = 0; k < out.n; k++)
            assert(out.at[k].kind != PFS_ACT_SEND || pfs_message_check(&out.at[k].msg) == 0);
        if (i == 1) {
            out.n = 0;
            pfs_proposer_tick(&p, &out);
        }
    }
}

static void decode(const unsigned char *bytes, size_t size)
{
    struct pfs_wire_header header;
    struct pfs_wire_storage storage = {0};
    struct pfs_message m;

    if (size < PFS_WIRE_HEADER || pfs_wire_decode_header(bytes, &header) ||
        pfs_wire_len(&header) > size)
        return;
    if (pfs_wire_decode(bytes, &header, &storage, &m) == 0) {
        encode_again(bytes, &header, &m);
        give_to_acceptor(&m);
        give_to_proposer(&m);
    }
    pfs_packer_free(&storage.unpacker);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    unsigned char *bytes;

    if (size == 0)
        return 0;
    bytes = malloc(size > 1 ? size - 1 : 1);
    if (!bytes)
        abort();
    memcpy(bytes, data + 1, size - 1);
    if (data[0] & 1)
        mend(bytes, size - 1);
    decode(bytes, size - 1);
    free(bytes);
    return 0;
}
