/* An acceptor and a proposer with a disk in memory, that carry out what their cores want: for the
 * simulator (tests/sim/quorum_world.h) and for scripted runs (test_consensus_trace.c).
 *
 * The journal is made of cells of 8 bytes, each a number of its own: term of its writer << 32 |
 * counter << 1 | 1 if it is the last of its record. */
#ifndef PFS_TESTS_LIB_QNODE_H
#define PFS_TESTS_LIB_QNODE_H

#include "consensus/acceptor.h"
#include "consensus/control_file.h"
#include "consensus/proposer.h"

#define QLOG_FIRST 64 /* LSN of the first byte of all journals */
#define QLOG_MAX   (64 << 10)
#define QCELL      8

struct qlog {
    unsigned char bytes[QLOG_MAX]; /* byte of LSN n at n - QLOG_FIRST */
    pfs_lsn first, end, durable;
};

/* The bytes at lsn. */
unsigned char *qlog_at(struct qlog *log, pfs_lsn lsn);
uint64_t qlog_cell(const struct qlog *log, pfs_lsn lsn);
/* Append a record of n cells of this term. */
void qlog_append(struct qlog *log, pfs_term term, uint64_t counter, unsigned n);
/* The last end of a record in (begin, limit]; if there is none, the first behind. */
pfs_lsn qlog_record_end(const struct qlog *log, pfs_lsn begin, pfs_lsn limit);
/* The last end of a record at or before limit: what recovery finds. */
pfs_lsn qlog_recover(const struct qlog *log, pfs_lsn limit);

struct qacceptor {
    struct pfs_peer_id node;
    bool up;
    struct pfs_acceptor core;
    /* its disk */
    struct qlog log;
    unsigned char control[PFS_CONTROL_MAX];
    size_t control_len;
};

struct qproposer {
    bool up;
    struct pfs_proposer core;
    struct qlog log;
};

extern const struct pfs_segment_id qnode_whose;

/* An empty disk. */
void qacceptor_init(struct qacceptor *a, struct pfs_peer_id node);
/* Start from what is on disk. Returns what pfs_acceptor_init() does. */
int qacceptor_start(struct qacceptor *a);
/* The machine stops: of what isn't durable `kept` bytes remain. */
void qacceptor_crash(struct qacceptor *a, uint64_t kept);
/* Carry out one action but SEND, FLUSH, COMMIT, which are the caller's. With forget, nothing of it
 * gets to the disk: a planted fault. */
void qacceptor_do(struct qacceptor *a, const struct pfs_action *action, bool forget);
/* A flush up to lsn has reached the disk. */
void qacceptor_synced(struct qacceptor *a, pfs_lsn lsn);

/* Carry out WRITE and TRUNCATE. */
void qproposer_do(struct qproposer *p, const struct pfs_action *action);

/* Put the journal behind an APPEND or DATA that says [begin, end): at most limit bytes of it, or
 * one record. */
void qnode_load(struct qlog *log, struct pfs_message *m, uint64_t limit);

#endif
