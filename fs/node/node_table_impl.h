/* The internal state of the table of nodes (node_table.h). Here a volume's *copy* is the read-only
 * instance from which a pageserver that isn't the owner serves reads (standby.h). A *survey* polls
 * the store and the safekeepers for changes that other processes have made.
 * Lock order: the table's mu, then the locks of a standby, of a node, of its pageserver, of the
 * registry's cache, and of the peers. */
#ifndef PFS_NODE_NODE_TABLE_IMPL_H
#define PFS_NODE_NODE_TABLE_IMPL_H

#include "base/workers.h"
#include "consensus/link/trunks.h"
#include "fs/node/node_table.h"
#include "fs/node/peers.h"

/* How long a call waits for its volume to open. It is less than the second after which a mount
 * considers the pageserver unresponsive. */
#define CALL_WAIT_NS (PFS_NS_PER_S * 8 / 10)

/* A volume that has received a call, or has a reminder of future work (reminders.h). Guarded by the
 * table's mu. Times are monotonic, except for due_ns. */
struct pfs_table_entry {
    struct pfs_node_table *table;
    uint8_t uuid[16];
    enum pfs_volume_state state;
    uint64_t since_ns;       /* when the volume entered this state */
    uint64_t used_ns;        /* time of the last call or connection; 0: opened only for due work */
    struct pfs_node *node;   /* or NULL */
    atomic_bool stop;        /* the volume is to be closed; written under mu */
    unsigned waiters;        /* threads waiting for a change of state; they pin the entry */
    struct pfs_task watcher; /* runs while the volume is open */
    /* The copy that answers reads, in any state of the entry; or NULL. */
    struct pfs_table_reader *reader;

    uint64_t due_ns;        /* wall clock: when the volume next has work due; UINT64_MAX: never */
    uint64_t journal_found; /* the digest of the volume's journal in the last survey */
    uint64_t journal_seen;  /* `journal_found` when the volume last closed with its work done */

    unsigned failures; /* consecutive failures */
    int err;           /* 0: none */
    /* The error occurred after a successful open, so callers aren't refused for it. */
    bool was_open;
    char why[512];

    /* The volume's problems; its nodes use this list, too. Some problems outlast the nodes: a
     * failure to open, damage, and a lost copy of the journal. Problems that the table itself sets
     * are keyed by the address of this entry. */
    struct pfs_problems *problems;
    struct pfs_scrub scrub; /* for the scrubber */
};

struct pfs_node_table {
    struct pfs_node_table_config config;
    struct pfs_problems *problems;
    struct pfs_registry *registry;
    struct pfs_listener *listener;
    struct pfs_tls *tls; /* for connections to peers and safekeepers */
    struct pfs_peers *peers;
    struct pfs_task keeper;   /* opens and closes volumes; it never waits */
    struct pfs_task surveyor; /* runs the surveys */
    struct pfs_task copy_closer;
    atomic_bool survey_now;
    uint64_t survey_ns;               /* for the surveyor: when the next survey is due */
    uint64_t surveyed_ns;             /* for the surveyor: when the last survey finished */
    struct pfs_task scrubber;         /* verifies this pageserver's volumes, without opening them */
    bool has_tried_binding, is_bound; /* only for the scrubber */

    struct pfs_task checker;        /* checks whether this pageserver could open volumes */
    unsigned failed_checks;         /* for the checker: consecutive failures */
    enum pfs_problem_kind unfit_by; /* for the checker: the problem that it has set */

    pthread_mutex_t mu;
    pthread_cond_t event;             /* an entry's state has changed, or `stopped` */
    struct pfs_table_entry **entries; /* guarded by mu, like the rest; sorted by uuid */
    size_t n_entries;
    unsigned n_active; /* volumes that aren't closed, and copies */
    bool stopped;
    int close_err; /* the first error of closing a volume since the table was stopped */
    char close_why[600];
    uint64_t opens, failures;
};

/* --- node_table.c; the caller holds mu --- */

/* Find a volume's entry; NULL: it has none. */
struct pfs_table_entry *pfs_table_find(const struct pfs_node_table *t, const uint8_t uuid[16]);
/* Like pfs_table_find(), but add the entry if it is missing. NULL: out of memory. */
struct pfs_table_entry *pfs_table_get(struct pfs_node_table *t, const uint8_t uuid[16]);
/* Free an entry that is in no table. */
void pfs_table_free(struct pfs_table_entry *e);
/* Whether the volume is in the registry's cached list, and isn't deleted. The caller needn't hold
 * mu. */
bool pfs_table_is_live(struct pfs_node_table *t, const uint8_t uuid[16]);

/* --- node_table_volume.c; the caller holds mu --- */

/* Begin to open a closed volume. A failure is noted in the entry. */
void pfs_table_begin(struct pfs_table_entry *e);
/* Record that an open volume has received a call. */
void pfs_table_note_use(struct pfs_table_entry *e);
/* Request that a volume be closed, unless it is closed or that was already requested. */
void pfs_table_end(struct pfs_table_entry *e);

/* --- node_table_reader.c --- */

/* If the call is a read that this pageserver should answer from its copy of the volume, and the
 * copy is ready, pin the copy's pageserver with pfs_pageserver_enter(), and return it in *out.
 * Starts the copy if necessary. Takes mu. Errors: PFS_EAGAIN the copy is being opened; PFS_ENOENT,
 * without a message, no copy here will answer the call. */
int pfs_table_enter_copy(struct pfs_node_table *t, const uint8_t uuid[16], uint32_t branch,
                         const struct pfs_call *call, struct pfs_pageserver **out);
/* Whether the volume has a copy here that can't be opened. The caller holds mu. */
bool pfs_table_copy_has_failed(const struct pfs_table_entry *e);
/* The copy closer's task: closes the copies that are unused, or shouldn't be here. */
uint64_t pfs_table_close_copies(void *table);
/* Prepare `vol`, which is about to be announced as open, for the reads that the copy has answered
 * (pfs_standby_hand_over()). The copy goes on answering meanwhile. The caller doesn't hold mu. */
void pfs_table_hand_over(struct pfs_table_entry *e, struct pfs_volume *vol);

/* --- node_table_upkeep.c --- */

/* Start the table's tasks. Errors: no thread starts. */
int pfs_table_upkeep_start(struct pfs_node_table *t) PFS_MUST_USE;
/* A volume is being opened: schedule a check of the registry, to notice in time if the volume is
 * deleted or recovered. */
void pfs_table_watch_registry(struct pfs_node_table *t);
/* Request that a volume be closed if it is waiting for safekeepers that a recovery of the volume
 * has abandoned. The caller holds mu, which may be released meanwhile. */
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
/* A volume is being opened: check soon whether this pageserver is unfit, so that another should
 * open it. */
void pfs_table_check_soon(struct pfs_node_table *t);

#endif
