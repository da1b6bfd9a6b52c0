#include "tests/lib/consensus_sample.h"

#include <string.h>

const struct pfs_segment_id sample_whose = {.uuid = {0xa0, 0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7,
                                                     0xa8, 0xa9, 0xaa, 0xab, 0xac, 0xad, 0xae,
                                                     0xaf},
                                            .branch = 0x01020304};

static const struct pfs_config config = {
    .term = 9,
    .generation = 4,
    .now = {.n = 2, .at = {{{1, 11}, "sk1.example:5454"}, {{2, UINT64_C(0x1234567890abcdef)}, ""}}},
    .next = {.n = 1, .at = {{{3, 33}, "[2001:db8::3]:5454"}}},
};

static const struct pfs_terms history = {
    .n = 3, .at = {{1, 0x1000000}, {7, UINT64_C(0x100000008)}, {9, UINT64_C(0x2000000f8)}}};

static const char data[24] = "twenty-four bytes of it";

static bool from_acceptor(unsigned type)
{
    return type == PFS_MSG_WELCOME || type == PFS_MSG_VOTE || type == PFS_MSG_POSITION ||
           type == PFS_MSG_DATA || type == PFS_MSG_REFUSED || type == PFS_MSG_PRESENCE ||
           type == PFS_MSG_ECHO || type == PFS_MSG_JOURNAL || type == PFS_MSG_TRIMMING;
}

struct pfs_message sample_message(unsigned type)
{
    static const unsigned char ids[] = {1, 0, 0, 0, 2, 0, 0, 0, 42, 1, 0, 0};
    struct pfs_peer_id acceptor = {2, UINT64_C(0x1234567890abcdef)};
    struct pfs_peer_id proposer = {UINT64_C(0xfeedfacecafebeef), 0};
    uint32_t fields = pfs_message_fields(type);
    struct pfs_message m = {.type = (enum pfs_message_type)type,
                            .from = from_acceptor(type) ? acceptor : proposer,
                            .to = from_acceptor(type) ? proposer : acceptor,
                            .term = fields & 1U << PFS_FIELD_TERM ? 9 : 0};

    for (unsigned f = PFS_FIELD_TERM + 1; f < PFS_FIELD_NUMBERS; f++)
        if (fields & UINT32_C(1) << f) /* ascending, so that ranges and positions are in order */
            *pfs_message_number(&m, (enum pfs_message_field)f) =
                UINT64_C(0x100000000) * (f + 1) + f * 8;
    if (fields & UINT32_C(1) << PFS_FIELD_OWN_TERM)
        m.own_term = 9;
    if (type == PFS_MSG_APPEND || type == PFS_MSG_DATA || type == PFS_MSG_JOURNAL)
        m.end = m.begin + 4096;
    if (type == PFS_MSG_JOURNAL)
        m.commit = m.end;
    if (type == PFS_MSG_POSITION)
        m.flush = m.write;
    if (fields & UINT32_C(1) << PFS_FIELD_FLAGS)
        m.flags = type == PFS_MSG_VOTE       ? PFS_MSG_GRANTED
                  : type == PFS_MSG_TRIMMING ? PFS_MSG_GRANTED
                  : type == PFS_MSG_PRESENCE ? PFS_MSG_WRITTEN
                  : type == PFS_MSG_BEAT     ? PFS_MSG_ENDING
                  : type == PFS_MSG_POSITION ? PFS_MSG_ADOPTED | PFS_MSG_MISFIT
                                             : PFS_MSG_ADOPTED;
    if (fields & UINT32_C(1) << PFS_FIELD_REASON)
        m.reason = PFS_REFUSED_BEHIND;
    if (fields & UINT32_C(1) << PFS_FIELD_CONFIG)
        m.config = &config;
    if (fields & UINT32_C(1) << PFS_FIELD_HISTORY)
        m.history = &history;
    if (fields & UINT32_C(1) << PFS_FIELD_DATA) {
        m.data = data;
        m.data_len = sizeof(data);
    }
    if (type == PFS_MSG_LIVE) {
        m.end = 299;
        m.data = ids;
        m.data_len = sizeof(ids);
    }
    return m;
}

struct pfs_acceptor_state sample_state(void)
{
    struct pfs_acceptor_state state;

    memset(&state, 0, sizeof(state));
    state.node = (struct pfs_peer_id){2, UINT64_C(0x1234567890abcdef)};
    state.term = 10;
    state.leader = UINT64_C(0xfeedfacecafebeef);
    state.first = 0x3000000;
    state.commit = UINT64_C(0x100000000);
    state.config = config;
    state.history = history;
    return state;
}
