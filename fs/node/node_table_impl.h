/* Private to the table of nodes. Lock order: the table's mu, then the locks of a standby, of a
 * node, of its pageserver, of the registry's copy, and of the peers. */
#ifndef PFS_NODE_NODE_TABLE_IMPL_H
#define PFS_NODE_NODE_TABLE_IMPL_H

#include "base/workers.h"
#include "consensus/link/trunks.h"
#include "fs/node/node_table.h"
#include "fs/node/peers.h"

/* How long a call waits for its volume. After a second, a mount takes the pageserver for silent. */
#define CALL_WAIT_NS (PFS_NS_PER_S * 8 / 10)

/* A volume that was called, or has a reminder. Guarded by the table's mu. Times are monotonic,
 * except for due_ns. */
struct pfs_table_entry {
    struct pfs_node_table *table;
    uint8_t uuid[16];
    enum pfs_volume_state state;
    uint64_t since_ns;     /* in this state */
    uint64_t used_ns;      /* when it was last called or connected; 0: it opens only for its work */
    struct pfs_node *node; /* or NULL */
    atomic_bool stop;      /* it is to be closed; written under mu */
    unsigned waiters;      /* threads that wait for another state, and keep the entry */
    struct pfs_task watcher;         /* while it is open */
    struct pfs_table_reader *reader; /* its copy, which may exist in any state; or NULL */

    uint64_t due_ns;        /* wall clock: when it has work; UINT64_MAX: never */
    uint64_t journal_found; /* the digest of its journal in the last survey, */
    uint64_t journal_seen;  /* and the last of these after which its work was done */

    unsigned failures; /* in a row */
    int err;           /* 0: none */
    bool was_open;     /* when it failed, so that is no reason to refuse its callers */
    char why[512];

    /* Its nodes use this list, too. Some problems outlast them: that it doesn't open, damage, and
     * a lost copy of its journal. The address of the table's own is the entry's. */
    struct pfs_problems *problems;
    struct pfs_scrub scrub; /* for the scrubber */
};

struct pfs_node_table {
    struct pfs_node_table_config config;
    struct pfs_problems *problems;
    struct pfs_registry *registry;
    struct pfs_listener *listener;
    struct pfs_tls *tls; /* to ask peers and safekeepers */
    struct pfs_peers *peers;
    struct pfs_task keeper;   /* opens and closes volumes; it never waits */
    struct pfs_task surveyor; /* reads the store, and asks the safekeepers */
    struct pfs_task copy_closer;
    atomic_bool survey_now;
    uint64_t survey_ns;               /* for the surveyor: when the next is due, */
    uint64_t surveyed_ns;             /* and when the last has ended */
    struct pfs_task scrubber;         /* verifies its volumes, without opening them */
    bool has_tried_binding, is_bound; /* only for the scrubber */

    struct pfs_task checker;        /* finds out whether this pageserver is fit */
    unsigned failed_checks;         /* for the checker: in a row, */
    enum pfs_problem_kind unfit_by; /* and the problem that it has set */

    pthread_mutex_t mu;
    pthread_cond_t event;             /* an entry's state has changed, or `stopped` */
    struct pfs_table_entry **entries; /* guarded by mu, like the rest; sorted by uuid */
    size_t n_entries;
    unsigned n_active; /* volumes that aren't closed, and copies */
    bool stopped;
    int close_err; /* the first since it was stopped */
    char close_why[600];
    uint64_t opens, failures;
};

/* --- node_table.c; the caller holds mu --- */

/* Find a volume's entry; NULL: it has none. */
struct pfs_table_entry *pfs_table_find(const struct pfs_node_table *t, const uint8_t uuid[16]);
/* The same, but add one if necessary. NULL: out of memory. */
struct pfs_table_entry *pfs_table_get(struct pfs_node_table *t, const uint8_t uuid[16]);
/* Free an entry that is in no table. */
void pfs_table_free(struct pfs_table_entry *e);
/* Whether the registry's copy has the volume, and it isn't deleted. This one needs no lock. */
bool pfs_table_is_live(struct pfs_node_table *t, const uint8_t uuid[16]);

/* --- node_table_volume.c; the caller holds mu --- */

/* Begin to open a closed volume. A failure is noted in the entry. */
void pfs_table_begin(struct pfs_table_entry *e);
/* An open volume was called. */
void pfs_table_note_use(struct pfs_table_entry *e);
/* Have a volume closed, unless it is closed or was asked before. */
void pfs_table_end(struct pfs_table_entry *e);

/* --- node_table_reader.c --- */

/* If the call is a read that a copy here should answer, and that is ready, enter its pageserver.
 * Begins the copy if necessary. Takes mu. */
bool pfs_table_enter_copy(struct pfs_node_table *t, const uint8_t uuid[16], uint32_t branch,
                          const struct pfs_call *call, struct pfs_pageserver **out);
/* Whether the volume has a copy here that can't be opened. The caller holds mu. */
bool pfs_table_copy_has_failed(const struct pfs_table_entry *e);
/* The copy closer's task: closes the copies that are unused, or shouldn't be here. */
uint64_t pfs_table_close_copies(void *table);

/* --- node_table_upkeep.c --- */

/* Start the table's tasks. Errors: no thread starts. */
int pfs_table_upkeep_start(struct pfs_node_table *t) PFS_MUST_USE;
/* A volume is being opened: look in time whether it is deleted or recovered. */
void pfs_table_watch_registry(struct pfs_node_table *t);
/* Have a volume closed if it waits for safekeepers that a recovery has given up. The caller holds
 * mu, which may be released meanwhile. */
void pfs_table_close_if_recovered(struct pfs_table_entry *e);
/* Whether a volume is to be closed since another pageserver should have it. The caller holds mu. */
bool pfs_table_must_leave(const struct pfs_table_entry *e);
/* Whether any volume isn't closed, or has a copy. Takes mu. */
bool pfs_table_is_active(struct pfs_node_table *t);

/* --- node_table_scrub.c --- */

/* The scrubber's task. */
uint64_t pfs_table_scrub(void *table);

/* --- node_table_fitness.c --- */

/* The checker's task. */
uint64_t pfs_table_check_fitness(void *table);
/* A volume is being opened: find out whether another pageserver should do that. */
void pfs_table_check_soon(struct pfs_node_table *t);

#endif
