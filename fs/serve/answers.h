/* Executes the calls (RPCs, calls.h) of mounts, and builds the responses, called *answers*. This is
 * the part of a pageserver that needs no sockets. */
#ifndef PFS_SERVE_ANSWERS_H
#define PFS_SERVE_ANSWERS_H

#include "fs/serve/calls.h"
#include "fs/serve/kept_states.h"
#include "fs/serve/pageserver.h"
#include "fs/store/store.h"
#include "fs/volume/space/space_grants.h"

/* Answers the calls of one client. Threads: one at a time. */
struct pfs_answerer {
    const struct pfs_pageserver_config *config;
    struct pfs_kept_states *kept;
    uint64_t lease; /* the lease that this connection keeps from expiring; 0: none */
    struct pfs_space_grants *grants;
    const struct pfs_rights *rights;
    bool ending; /* set by the caller at shutdown: direct the client to another pageserver */
    /* The client's further calls wait for changes, and are handled by catalog_push.h. */
    bool watches;
    struct pfs_buf answer; /* the encoded answer to the last call */
    /* The state that the client read last, pinned for further reads; NULL: none. */
    struct pfs_store *store;
    uint32_t branch;
    pfs_lsn lsn;
    uint64_t pinned_ms; /* monotonic */
};

/* Borrows its arguments. */
void pfs_answerer_init(struct pfs_answerer *a, const struct pfs_pageserver_config *config,
                       struct pfs_kept_states *kept, struct pfs_space_grants *grants,
                       const struct pfs_rights *rights);
void pfs_answerer_release(struct pfs_answerer *a);
/* Check and execute an encoded call. The caller must then send a->answer, even after an error.
 * Returns the error that the answer contains, or 0. */
int pfs_answerer_call(struct pfs_answerer *a, uint32_t branch, const void *data, size_t len);
/* Set a->answer to the answer to a REQUEST, with this text, which may be NULL. Errors:
 * PFS_ENOMEM. */
int pfs_answerer_text(struct pfs_answerer *a, const char *text) PFS_MUST_USE;
/* Release the pinned state. Do this soon after a call, since deleting its branch waits for it. */
void pfs_answerer_unpin(struct pfs_answerer *a);

/* Answer a GET, PAGES, SCAN or ROUND, without checking whether the state is still retained. Errors:
 * those of the store, which the caller reports with pfs_answer_fail(); PFS_EINVAL another kind of
 * call. */
int pfs_answer_from(struct pfs_store *store, const struct pfs_call *call,
                    struct pfs_buf *answer) PFS_MUST_USE;

#endif
