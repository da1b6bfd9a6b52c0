/* The RPC protocol between mounts and pageservers. A *state* is a branch at an LSN; to *keep* a
 * state is to protect it from garbage collection. Calls and their answers are the payloads of the
 * messages CALL and ANSWER (consensus/message.h). The message names the volume and the branch.
 *
 *   call     requests                                    answer
 *   -------  ------------------------------------------  ------------------------------------------
 *   VOLUME   -                                           the volume's file and its catalog, as text
 *   STATE    lsn: keep the state at this LSN for me.     struct pfs_served_state
 *            All: the newest, with everything committed
 *            before the call; with count PFS_STATE_HERE
 *            the newest that the pageserver has
 *   GET      from: a key; lsn                            the newest version at or below lsn, if any
 *   PAGES    from: a page's key; count: number of        the same for each, as a complete page; if
 *            blocks; lsn                                 it was never written, a delete with LSN 0
 *   SCAN     keys [from, to]; (lsn_from, lsn]; count:    the newest version of each key, in order;
 *            approximate number of bytes                 whether there are more
 *   ROUND    lsn                                         the end of the last record at or below lsn
 *   REACH    lsn, below which everything is committed    empty, as soon as all of it can be read
 *   REQUEST  lsn: the generation of the mount's          the answer; the catalog, if it is newer
 *            catalog; text: a request of the control
 *            socket, or nothing; count: PFS_REQUEST_…
 *   KEEP     from.a, from.b: lease and epoch; to.b: the  a version whose LSN is the epoch that was
 *            settled epoch; text: the mount's name in    known (0: none); one with a message for
 *            64 bytes, then branch u32 and LSN u64 of    each state that is no longer there
 *            each state that it reads
 *   SPACE    spare disk space: see space_calls.h         how far the branch may be written
 *
 * A call has 64 bytes: kind u8, from.type u8, to.type u8, 0 u8, count u32, lsn_from u64, lsn u64,
 * from.a, from.b, to.a, to.b and journals u64 each. Then the text follows, if any.
 * An answer begins with 8 bytes: error i32 (enum pfs_err), number of versions u32, whose highest
 * bit means that there are more. An error is followed by its text. A version has 32 bytes: lsn, a
 * and b u64, len u32, type, kind and depth u8, 0 u8; then its data.
 *
 * A REQUEST with PFS_REQUEST_WATCH is answered when the catalog is newer, when the message's branch
 * (0: none) has grown beyond lsn_from, or after from.a ms. The first one on a connection is
 * answered at once, and only such calls may follow there. The owner sets the bit "more" in its
 * answers to all REQUESTs.
 *
 * A PAGES call with to.type PFS_PAGES_CHOSEN has a count of at most 64, and a bit for each page in
 * to.a and to.b. The answer has the pages selected by to.a, and for each page selected only by to.b
 * a version whose data is a digest: the length u32 of the data, and their sum (page_mac.h) with the
 * key lsn_from. Its answer has the bit "more".
 *
 * A pageserver that stands by answers GET, PAGES, SCAN and ROUND if it can, and everything else
 * with PFS_EAGAIN: ask another pageserver. It names the owner if it can (pfs_fail_not_owner()).
 *
 * A REQUEST without text and with PFS_REQUEST_READERS is answered with a JSON object instead of an
 * empty text: the pageserver's "zone", the volume's "journals", and, if it serves many volumes,
 * "pageservers", each with "address", "zone", and whether it is a "reader" of this volume. Reads
 * then name these journals, and a pageserver that follows other journals refuses the reads: after a
 * recovery, the same LSN means other data.
 *
 * A pageserver with many volumes answers a greeting that names no volume with a greeting that names
 * none either. On such a connection it takes only REQUESTs with text, which are about its prefix.
 * For a volume that belongs to another pageserver, it answers all calls like a standby; but it
 * serves reads only if it is a reader of the volume, and the reads name their journals.
 *
 * A state is kept for as long as a mount's lease has it, and for PFS_SERVED_KEEP_S after a STATE
 * call, unless that call names a lease and requests the newest state with PFS_STATE_HERE, as
 * writers do.
 *
 * A lease is identified by a random number, and its *epoch* counts the lists of states that the
 * mount has built. All STATE calls from before the *settled* epoch have finished. A STATE call
 * names the lease and epoch in the same fields as KEEP, and so adds its state to the lease. A KEEP
 * adds its list, and removes the states that were last requested before the settled epoch, so a
 * call that arrives late does no harm. A lease lasts while a connection that has carried it is
 * open, and PFS_SERVED_KEEP_S longer. Each list is complete, so the next one restores a lease that
 * has expired or was lost with its pageserver. Reading a state that is no longer kept gives
 * PFS_ERANGE, never wrong data. */
#ifndef PFS_SERVE_CALLS_H
#define PFS_SERVE_CALLS_H

#include <stdbool.h>

#include "base/buf.h"
#include "fs/serve/page_mac.h"
#include "fs/store/version.h"

#define PFS_SERVED_KEEP_S   60
#define PFS_CALL_BYTES      64
#define PFS_ANSWER_HEAD     8
#define PFS_ANSWER_VERSION  32
#define PFS_ANSWER_MORE     (UINT32_C(1) << 31)
#define PFS_KEEP_NAME       64
#define PFS_KEEP_ENTRY      12
#define PFS_STATE_HERE      1
#define PFS_CALL_PAGES_MAX  256
#define PFS_CALL_SCAN_BYTES (UINT32_C(1) << 20)

#define PFS_PAGES_CHOSEN 1
#define PFS_DIGEST_BYTES (4 + PFS_PAGE_MAC_BYTES)

/* Bits of pfs_served_state.traits. */
#define PFS_SERVED_DIGESTS   1 /* always; without it, a mount of 0.8 has no disk cache */
#define PFS_SERVED_ENCRYPTED 2 /* the volume is encrypted in object storage */
#define PFS_SERVED_DAMAGED   4 /* it may be unable to read versions that it has sent before */

/* Bits of a REQUEST's count. */
/* The pageserver must first check with a quorum that it still owns the volume. */
#define PFS_REQUEST_CONFIRMED 1
#define PFS_REQUEST_WATCH     2 /* wait for a change; only without text and PFS_REQUEST_CONFIRMED */
/* Always set. Without it, a pageserver of 0.8 sends the whole catalog instead of its changes. */
#define PFS_REQUEST_CHANGES 4
#define PFS_REQUEST_REPEATS 8  /* the request is idempotent, and may be sent again */
#define PFS_REQUEST_READERS 16 /* report the zone and the readers; only without text */
#define PFS_REQUEST_ANY     32 /* a standby reports its zone, too, without the bit "more" */

enum pfs_call_kind {
    PFS_CALL_VOLUME = 1,
    PFS_CALL_STATE = 2,
    PFS_CALL_GET = 3,
    PFS_CALL_PAGES = 4,
    PFS_CALL_SCAN = 5,
    PFS_CALL_ROUND = 6,
    PFS_CALL_REACH = 7,
    PFS_CALL_REQUEST = 8,
    PFS_CALL_KEEP = 10,
    PFS_CALL_SPACE = 11,
    PFS_CALL_LIMIT = 12,
};

struct pfs_call {
    enum pfs_call_kind kind;
    uint32_t count;
    pfs_lsn lsn_from, lsn;
    struct pfs_key from, to;
    /* The expected incarnation (pfs_call_journals()), or 0. */
    uint64_t journals;
    const char *text; /* for REQUEST and KEEP: borrowed, not NUL-terminated */
    size_t text_len;
};

/* The state of a branch on the pageserver. */
struct pfs_served_state {
    pfs_lsn end;       /* everything below can be read there */
    uint64_t end_prev; /* checksum of the record that ends there */
    pfs_lsn horizon;   /* history can be read from here on */
    uint64_t next_ino;
    pfs_lsn published; /* layers in object storage cover everything below; 0: not known */
    uint64_t traits;   /* PFS_SERVED_… */
    /* The branch's number of sorted runs of layers while the pageserver merges them; otherwise
     * 0. */
    uint32_t backlog;
};

/* A bitmask of the first n pages; n is at most 64. */
static inline uint64_t pfs_low_bits(unsigned n)
{
    return n < 64 ? (UINT64_C(1) << n) - 1 : UINT64_MAX;
}

/* Whether this kind of call is a read, which any pageserver may answer, not only the volume's
 * owner. */
static inline bool pfs_call_reads(enum pfs_call_kind kind)
{
    return kind >= PFS_CALL_GET && kind <= PFS_CALL_ROUND;
}

/* Encode an incarnation of a volume's journals (base/uuid.h) for pfs_call.journals; never 0. */
static inline uint64_t pfs_call_journals(uint32_t incarnation)
{
    return UINT64_C(1) << 32 | incarnation;
}

/* Whether it is a REQUEST that asks for the zone and the readers. */
static inline bool pfs_call_asks_readers(const struct pfs_call *call)
{
    return call->kind == PFS_CALL_REQUEST && call->text_len == 0 &&
           call->count & PFS_REQUEST_READERS;
}

/* Whether the call is a REQUEST that only waits for a change. */
static inline bool pfs_call_watches(const struct pfs_call *call)
{
    return call->kind == PFS_CALL_REQUEST && call->text_len == 0 &&
           (call->count & (PFS_REQUEST_WATCH | PFS_REQUEST_CONFIRMED)) == PFS_REQUEST_WATCH;
}

/* Whether the call may change something, and must therefore be sent only once. */
static inline bool pfs_call_changes(const struct pfs_call *call)
{
    return call->kind == PFS_CALL_REQUEST && call->text_len != 0 &&
           !(call->count & PFS_REQUEST_REPEATS);
}

/* Encode a call's fixed part, without its text. */
void pfs_call_encode(const struct pfs_call *call, unsigned char buf[PFS_CALL_BYTES]);
/* Decode a call; out->text points into `data`. Errors: PFS_EINVAL this program doesn't know such a
 * call. */
int pfs_call_decode(const void *data, size_t len, struct pfs_call *out) PFS_MUST_USE;

/* Build an answer: begin with an empty one, then add versions. Errors: PFS_ENOMEM. */
int pfs_answer_begin(struct pfs_buf *answer) PFS_MUST_USE;
int pfs_answer_add(struct pfs_buf *answer, const struct pfs_version *v) PFS_MUST_USE;
/* Like pfs_answer_add(), for a version whose data is already in the buffer, at offset `at` +
 * PFS_ANSWER_VERSION. */
void pfs_answer_added(struct pfs_buf *answer, size_t at, const struct pfs_version *v);
void pfs_answer_more(struct pfs_buf *answer);
/* Replace the answer by this error and this thread's message. */
int pfs_answer_fail(struct pfs_buf *answer, int err) PFS_MUST_USE;

/* A received answer. After pfs_answer_read(), pfs_answer_next() returns its versions. */
struct pfs_answer {
    const unsigned char *at, *end;
    uint32_t left; /* number of remaining versions */
    bool more;
};
/* Begin decoding an answer. If it contains the pageserver's error, returns that error, with its
 * message. PFS_ECORRUPT: the answer is malformed. */
int pfs_answer_read(const void *data, size_t len, struct pfs_answer *out) PFS_MUST_USE;
/* Get the next version; v->data points into the answer. PFS_ENOENT, without a message: there are no
 * more. */
int pfs_answer_next(struct pfs_answer *answer, struct pfs_version *v) PFS_MUST_USE;
/* Like pfs_answer_next(), but for a GET or PAGES: checks that the version has this key, and is at
 * or below lsn. */
int pfs_answer_next_of(struct pfs_answer *answer, const struct pfs_key *key, pfs_lsn lsn,
                       struct pfs_version *v) PFS_MUST_USE;
/* Fail with PFS_ECORRUPT, because an answer doesn't fit its call. */
int pfs_answer_fail_mismatch(void) PFS_MUST_USE;

/* Encode a state as an answer, and decode it: a version with 8 bytes for each of the first four
 * fields, and an empty one whose LSN is `published`, and whose key has `traits` in a and `backlog`
 * in b. */
int pfs_served_state_add(struct pfs_buf *answer, const struct pfs_served_state *state) PFS_MUST_USE;
int pfs_served_state_read(struct pfs_answer *answer, struct pfs_served_state *out) PFS_MUST_USE;

/* The result of a call. Release it with pfs_buf_release(&reply->bytes). */
struct pfs_reply {
    struct pfs_buf bytes;
    struct pfs_answer answer; /* points into bytes */
};

/* The interface for making calls. A pool of connections implements it; tests use something
 * simpler. */
struct pfs_caller {
    /* Errors: those of the call, as reported by the other side; PFS_ECANCELED. After an error there
     * is nothing to release. Threads: any. */
    int (*call)(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                struct pfs_reply *reply);
};

/* Make a call that reads versions. To readers PFS_ENOENT means a hole or a missing name, so a
 * branch that is gone gives PFS_ESTALE here. */
int pfs_call_read(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                  struct pfs_reply *reply) PFS_MUST_USE;

#endif
