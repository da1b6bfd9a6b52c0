/* The messages between acceptors (a), proposers (p), followers (f) and learners, and the fields of
 * each type. config.h defines configurations and their generations, and terms.h defines histories.
 *
 *   type          from  to   says
 *   ------------  ----  ---  ----------------------------------------------------------------------
 *   HELLO         p     a    to any incarnation: what do you know?
 *   WELCOME       a     p    term, configuration, commit, flush
 *   VOTE_REQUEST  p     a    I want to lead in `term`, with configuration (config_term, generation)
 *   VOTE          a     p    answer for that term: GRANTED or not; own term, configuration; if
 *                            granted also what it holds: first, flush, commit, history up to flush
 *   ELECTED       p     a    I lead in `term`: history, configuration; can send from `first` on
 *   APPEND        p     a    journal [begin, end); empty: a heartbeat
 *   CONFIGURE     p     a    the new configuration
 *   POSITION      a     p    write, flush, commit. Answers ELECTED, APPEND and CONFIGURE, and
 *                            reports finished syncs. ADOPTED: my journal is a prefix of the
 *                            leader's; MISFIT: your last APPEND didn't begin at my `write`
 *   READ          a, p  a    in `term`: send me journal from begin on, at most up to end
 *   DATA          a     a,p  journal [begin, end), empty if I don't have it: I have [first, flush)
 *   REFUSED       a     a,p  no, with a reason; own term, and the proposer it belongs to (leader)
 *   LIVE          p     a    of the volume's branches with ids below `end`, only those in the data
 *                            still exist; the journals of the others are no longer needed
 *   CALL, ANSWER  -     -    a request to a pageserver, and its reply; not for the state machines.
 *                            term: the call's number (fs/serve/calls.h)
 *   FOLLOW        f     a    I have the journal up to `begin` (0: continue from your position).
 *                            Send committed journal as it comes, up to `end` (0: send no more)
 *   JOURNAL       a     f    committed journal [begin, end). Empty: it may not send more now, or
 *                            its journal begins only at `first`, or it lacks the branch (commit 0)
 *   PROBE         p     a    instead of HELLO: is your leader gone? Count it as gone if its term
 *                            is at most own_term, or after silence_ms (0: no limit)
 *   PRESENCE      a     p    answer to the PROBE that had `term`: own term, configuration. WRITTEN:
 *                            it is there, at the address in the data, heard silence_ms ago; UNSURE:
 *                            ask again; neither: the branch is free (presence.h)
 *   CLAIM         p     a    a VOTE_REQUEST, only for an acceptor that finds the branch free
 *   BEAT          p     a    all who lead by this connection are there. ENDING: not for long
 *   ECHO          a     p    answer to a BEAT
 *   PUBLISHED     p     a    from the volume's owner, whoever leads the branch: everything below
 *                            `end` is in layers in object storage. For branch 0, `end` is the
 *                            sequence of the volume's root, or 0, and it is also a question:
 *   TRIMMING      a     p    the answer. GRANTED: I drop what is published. If the question is to
 *                            another incarnation, the volume misses that disk (client/report.h)
 *
 * Journal bytes follow APPEND, DATA and JOURNAL: data_len of them; the rest up to `end` are zeros.
 * They always end at the end of a record, so the journal of an acceptor always ends with a whole
 * record.
 *
 * A follower (f) is a node like a proposer. FOLLOW and JOURNAL are handled by the code that runs
 * acceptors (feed.h, subscription.h), not by the state machines. BEAT and ECHO are about the
 * connection, and aren't handled by the state machines either.
 *
 * LIVE is about the whole volume, is sent for branch 0, and isn't handled by the state machines.
 * Branch ids are never reused, so a LIVE message stays true however late it arrives and whoever
 * sent it. Its data: ids of 4 bytes, ascending. If it is sent for another branch, with `end` 0, it
 * says that this branch no longer exists. With `end` PFS_LIVE_NOTHING and no data, the whole volume
 * is gone.
 *
 *   field        meaning
 *   -----------  ---------------------------------------------------------------------------------
 *   term         the sender's term, or the requested one
 *   own_term     VOTE: the acceptor's term after the vote
 *   leader       REFUSED: id of the proposer that the acceptor's term belongs to
 *   config_term, generation     identify a configuration
 *   first        the first LSN that the sender holds
 *   trim         everything below is durable elsewhere: may be dropped, need not be fetched
 *   commit       everything below is durable on a quorum, as far as the sender knows
 *   begin, end   of a range
 *   write, flush the end of the acceptor's journal, and of the durable part of it
 *
 * Ownership: config, history and data are borrowed. In a message sent by a state machine they stay
 * valid until its next step; in one passed to it, for the call. */
#ifndef PFS_CONSENSUS_MESSAGE_H
#define PFS_CONSENSUS_MESSAGE_H

#include <stddef.h>

#include "consensus/config.h"

#define PFS_LIVE_NOTHING     UINT32_MAX
#define PFS_MESSAGE_DATA_MAX (UINT32_C(4) << 20) /* journal bytes in one message */
/* Longest LSN range of a message, including trailing zeros. */
#define PFS_MESSAGE_SPAN_MAX (UINT32_C(32) << 20)

enum pfs_message_type {
    PFS_MSG_HELLO = 1,
    PFS_MSG_WELCOME = 2,
    PFS_MSG_VOTE_REQUEST = 3,
    PFS_MSG_VOTE = 4,
    PFS_MSG_ELECTED = 5,
    PFS_MSG_APPEND = 6,
    PFS_MSG_CONFIGURE = 7,
    PFS_MSG_POSITION = 8,
    PFS_MSG_READ = 9,
    PFS_MSG_DATA = 10,
    PFS_MSG_REFUSED = 11,
    PFS_MSG_LIVE = 12,
    PFS_MSG_CALL = 13,
    PFS_MSG_ANSWER = 14,
    PFS_MSG_FOLLOW = 15,
    PFS_MSG_JOURNAL = 16,
    PFS_MSG_PROBE = 17,
    PFS_MSG_PRESENCE = 18,
    PFS_MSG_CLAIM = 19,
    PFS_MSG_BEAT = 20,
    PFS_MSG_ECHO = 21,
    PFS_MSG_PUBLISHED = 22,
    PFS_MSG_TRIMMING = 23,
    PFS_MSG_LIMIT = 24,
};

#define PFS_MSG_GRANTED UINT32_C(1)
#define PFS_MSG_ADOPTED UINT32_C(2)
#define PFS_MSG_MISFIT  UINT32_C(4)
#define PFS_MSG_WRITTEN UINT32_C(8)
#define PFS_MSG_UNSURE  UINT32_C(16)
#define PFS_MSG_ENDING  UINT32_C(32)

/* From version 3 of the greeting on, this bit of a proposer's id says that it leads only for a
 * moment, without writing. */
#define PFS_ID_HOLDER UINT64_C(1)

enum pfs_refusal {
    PFS_REFUSED_TERM = 1,   /* the acceptor is in a higher term: the sender is fenced */
    PFS_REFUSED_NODE = 2,   /* addressed to another node or incarnation */
    PFS_REFUSED_BEHIND = 3, /* READ: the acceptor isn't in that term yet */
    PFS_REFUSED_BROKEN = 4, /* the request would break an invariant; nothing was done */
    PFS_REFUSED_SPACE = 5,  /* APPEND: no space for more journal; may be sent again */
    PFS_REFUSED_LIMIT = 6,
};

struct pfs_message {
    enum pfs_message_type type;
    uint32_t flags;
    uint32_t reason; /* enum pfs_refusal */
    struct pfs_peer_id from, to;
    pfs_term term, own_term, config_term;
    uint64_t generation, leader, silence_ms;
    pfs_lsn first, trim, commit, begin, end, write, flush;
    const struct pfs_config *config;
    const struct pfs_terms *history;
    const void *data;
    uint32_t data_len;
};

/* The fields of a message other than type, from and to, in the order in which wire.h sends them. */
enum pfs_message_field {
    PFS_FIELD_TERM,
    PFS_FIELD_OWN_TERM,
    PFS_FIELD_LEADER,
    PFS_FIELD_CONFIG_TERM,
    PFS_FIELD_GENERATION,
    PFS_FIELD_FIRST,
    PFS_FIELD_TRIM,
    PFS_FIELD_COMMIT,
    PFS_FIELD_BEGIN,
    PFS_FIELD_END,
    PFS_FIELD_WRITE,
    PFS_FIELD_FLUSH,
    PFS_FIELD_SILENCE,
    PFS_FIELD_NUMBERS, /* all fields before this one are 64-bit numbers */
    PFS_FIELD_FLAGS = PFS_FIELD_NUMBERS,
    PFS_FIELD_REASON,
    PFS_FIELD_CONFIG,
    PFS_FIELD_HISTORY,
    PFS_FIELD_DATA,
};

/* The set of fields that a type has, as bits 1 << enum pfs_message_field. 0: no such type. */
uint32_t pfs_message_fields(unsigned type);
/* A pointer to a numeric field. */
uint64_t *pfs_message_number(struct pfs_message *m, enum pfs_message_field field);

const char *pfs_message_name(unsigned type);   /* "vote-request"; "?" if unknown */
const char *pfs_refusal_text(unsigned reason); /* for people */

/* Check that a message is valid by itself: its ranges are ordered, its sets valid. The state
 * machines accept only such messages. Errors: PFS_ECORRUPT; the message says what is wrong. */
int pfs_message_check(const struct pfs_message *m) PFS_MUST_USE;

#define PFS_MESSAGE_STR_MAX 512

/* Print a message as one line for people, truncated to PFS_MESSAGE_STR_MAX: "vote-request term=5
 * config=4.1". */
void pfs_message_print(const struct pfs_message *m, char text[PFS_MESSAGE_STR_MAX]);
/* Print a configuration: "4.1", its members, and for a joint one "-> members". */
void pfs_config_print(const struct pfs_config *config, char *text, size_t size);

#endif
