/* A node: one volume, open in one role. Mounts, pageservers and commands all open a volume this
 * way, and a process may have several nodes.
 *
 *   role      the catalog is  branches are                   for example
 *   --------  --------------  -----------------------------  -----------------------------------
 *   embedded  changed here    written here                   a mount of a directory or a bucket
 *   owner     changed here    followed from the safekeepers  the pageserver that has the volume
 *   standby   the owner's     followed, to answer reads      any other pageserver
 *   compute   the owner's     read from the pageservers,     a mount of pagefs://…
 *                             written to the safekeepers
 *   reader    only read       only read                      a read-only mount, most commands
 *
 * A node handles no signals and prints nothing. It is stopped by pfs_node_stop(), and reports that
 * the volume is lost by pfs_node_wait(). The control socket and metrics are the caller's.
 * Threads: one at a time, unless a function says otherwise. */
#ifndef PFS_NODE_NODE_H
#define PFS_NODE_NODE_H

#include <jansson.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/path.h"
#include "base/problems.h"
#include "fs/node/mount_options.h"
#include "fs/node/resume_journals.h"
#include "fs/node/scrubber.h"
#include "fs/node/wait_notice.h"
#include "fs/remote/remote.h"
#include "fs/serve/pageserver.h"
#include "fs/serve/served_volume.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_dir.h"

enum pfs_node_role {
    PFS_NODE_CLOSED, /* nothing is open: before the first role, and after a failure */
    PFS_NODE_EMBEDDED,
    PFS_NODE_OWNER,
    PFS_NODE_STANDBY,
    PFS_NODE_COMPUTE,
    PFS_NODE_READER,
};

/* What a node is opened for. */
enum pfs_node_use {
    PFS_NODE_SERVICE, /* a mount or a pageserver: flushes, merges and retention run by themselves */
    PFS_NODE_COMMAND, /* nothing runs in the background, and a replicated volume can only be read */
    PFS_NODE_FETCH, /* like PFS_NODE_COMMAND, but connects to the safekeepers (absent_branches.h) */
};

/* Callbacks of the frontend, the mount that presents a node's files to programs. Each function gets
 * node->frontend_ctx. */
struct pfs_frontend {
    /* The volume is open, and nothing else uses it yet. An error fails pfs_node_become(). */
    int (*attach)(void *ctx);
    /* The volume is about to be closed. May be called even if `attach` wasn't. */
    void (*detach)(void *ctx);
    /* Another machine has taken a branch over, or deleted it; 0: the volume. Threads: any. */
    void (*lost)(void *ctx, uint32_t branch);
    /* Return when the kernel knows about all changes so far. */
    void (*settle)(void *ctx);
    /* The branch or view that is the mount's root; 0: none. */
    uint32_t (*root)(void *ctx);
    /* Add the frontend's fields to a status. */
    void (*status)(void *ctx, json_t *status);
    /* Bring the frontend's entries in the list of problems up to date. */
    void (*check_health)(void *ctx);
    /* Replace this process. Returns only with an error. */
    int (*restart)(void *ctx);
    /* Offer the frontend a line from the control socket. True: the line asks for the result of the
     * unmount, and the frontend will answer on a duplicate of fd. */
    bool (*takes_request)(void *ctx, const char *line, int fd);
    /* The listening control socket of the process that this one replaces; -1: none. */
    int (*inherited_control)(void *ctx);
};

struct pfs_resources;
struct pfs_node;
struct pfs_peers;
struct pfs_trunks;

/* Everything is borrowed until the node is closed. All fields except `opt` are optional. */
struct pfs_node_config {
    const struct pfs_mount_options *opt;
    enum pfs_node_use use;
    const struct pfs_frontend *frontend;
    void *frontend_ctx;
    const struct pfs_trees_config *trees; /* for a frontend that reads files */
    /* With the option listen: handles the API requests that this node's pageserver receives. Its
     * context is the node. */
    int (*request)(void *node, const struct pfs_rights *rights, const char *text, size_t len,
                   char **answer);
    /* For the role compute: have the owner make a change. Takes the request, which may be NULL. */
    int (*change)(struct pfs_node *node, json_t *request);
    /* With the option listen: a port that several nodes share, instead of one for this node alone.
     * While such a node is a standby, it doesn't open a read-only copy of the volume; node_table.h
     * does that. */
    struct pfs_listener *listener;
    /* With `listener`: the prefix's object store, for known_safekeepers.h. */
    struct pfs_objstore *prefix_store;
    struct pfs_peers *peers;     /* with `listener`: all pageservers of the prefix */
    pfs_tell_fn *tell;           /* prints messages for the user who waits for the node to open */
    struct pfs_workers *workers; /* for background work; NULL: the default pool */
    /* Shared connections to the safekeepers; NULL: the node has its own. */
    struct pfs_trunks *trunks;
    struct pfs_task *on_loss; /* woken when pfs_node_wait() has an error to report; may be NULL */
    struct pfs_node_handover handover;
    /* A list of problems that is shared with other nodes. NULL: the node has its own list, which is
     * emptied whenever it leaves a role. */
    struct pfs_problems *problems;
    struct pfs_resources *resources; /* shared by all nodes of the process (shared_resources.h) */
};

struct pfs_node {
    struct pfs_node_config config;
    enum pfs_node_role role;
    const struct pfs_mount_options *opt;
    const struct pfs_frontend *frontend; /* never NULL: without one, its functions do nothing */
    void *frontend_ctx;
    struct pfs_problems *problems;
    uint64_t started_wall_ns, started_mono_ns;

    /* The parts of the role; NULL where it has none. A standby has only `remote` and `standby`. */
    struct pfs_volume_dir *volume_dir;
    struct pfs_volume *volume;
    struct pfs_remote *remote;               /* access to the volume in object storage */
    struct pfs_served_volume *served;        /* the pageservers that have the volume's files */
    struct pfs_safekeepers *safekeepers;     /* a reader has none */
    struct pfs_member_change *member_change; /* follows changes of the safekeepers */
    struct pfs_ingest *ingest;               /* follows the journals that others write */
    struct pfs_pageserver *pageserver;       /* serves the volume to other machines */
    struct pfs_standby *standby;             /* serves reads until this node owns the volume */
    struct pfs_scrubber scrubber;            /* verifies `remote`, or else `volume_dir` */
    struct pfs_name_lock *name_locks;        /* the locks held by requests in progress (fs/api) */
    struct { /* the cached answer of pg.traffic; guarded by the lock PFS_LOCK_TRAFFIC */
        json_t *answer;
        struct pfs_path key;
        uint64_t valid_until_ns;
    } traffic;
    uint32_t page_size;
    /* The volume was taken over from another machine, whose last writes may be missing, or it was
     * revived: it had been moved away, and lacks what was written at its new place. */
    bool writes_lost, was_revived;
    /* It is read after a crash, and the safekeepers that may have later commits are away. */
    bool may_lack_commits;

    /* Private to fs/node. The flags are written under mu, and so are `served` and `remote`. */
    struct pfs_mount_options *own_opt;
    /* With config.resources: this node's share of the worker pool; replaces config.workers. */
    struct pfs_workers *share;
    pthread_mutex_t mu;
    pthread_cond_t event; /* stopped, ending or lost has changed */
    /* Guarded by mu: the quorum of `safekeepers`, as soon as it exists. */
    struct pfs_quorum *quorum;
    atomic_bool stopped;       /* set by pfs_node_stop(); never cleared */
    atomic_bool hurried;       /* all waits fail (pfs_node_cancel_waits()); never cleared */
    atomic_bool ready, ending; /* both refer to the current role */
    int lost;                  /* guarded by mu: why the volume can't be written here any more */
};

/* Create a node, and let it take a role. To be able to stop it while it waits, open it as
 * PFS_NODE_CLOSED first. Errors: PFS_ENOMEM; those of pfs_node_become(). */
int pfs_node_open(const struct pfs_node_config *config, enum pfs_node_role role,
                  struct pfs_node **out) PFS_MUST_USE;

/* Open a volume for a command, as embedded if it writes and as a reader otherwise. dir: the
 * volume's directory on this machine. url, store_options: of its object store; NULL: as recorded in
 * the directory. The strings are copied. Errors: those of pfs_node_open(). */
int pfs_node_open_dir(const char *dir, const char *url, const char *store_options, bool write,
                      struct pfs_node **out) PFS_MUST_USE;

/* Leave the current role, saving all that was written, and take another. Waits for a quorum, the
 * store or the pageservers. A standby that is to become the owner waits until the volume has no
 * writer, and answers reads meanwhile. Nothing may use the node's parts (`volume`, `remote` and so
 * on) during the call. After an error, the role is PFS_NODE_CLOSED.
 * Errors: PFS_ECANCELED the node was stopped; PFS_EBUSY another process has the volume;
 * PFS_EFENCED another standby was faster; those of saving, and of opening the parts. */
int pfs_node_become(struct pfs_node *node, enum pfs_node_role role) PFS_MUST_USE;

/* Leave the role, and free the node, which may be NULL. Returns an error if written data may be
 * lost; on success, the thread's error message stays as it was. */
int pfs_node_close(struct pfs_node *node);

/* Ask the node to stop, which makes pfs_node_wait() return. If the node isn't ready, is already
 * shutting down, or was asked before, all its waits for other processes also fail with
 * PFS_ECANCELED. Threads: any. */
void pfs_node_stop(struct pfs_node *node);

/* Wait until the node is stopped or shutting down, and return 0. If the node is an owner, also
 * return when it loses the volume, with an error. A mount that loses the volume keeps running,
 * since its programs can still read. Errors: PFS_EFENCED another node has taken over; other errors
 * of replication. Threads: any. */
int pfs_node_wait(struct pfs_node *node);
/* Like pfs_node_wait(), but return 0 at the deadline `ns`, a time of pfs_mono_ns(). */
int pfs_node_wait_until(struct pfs_node *node, uint64_t ns);

/* Mark the node as shutting down: no new work will come, and waits for a quorum get a time limit.
 * Call this before waiting for threads that use the node. It is also the first step of leaving a
 * role. */
void pfs_node_ending(struct pfs_node *node);

/* The mount point, as reported in the status and to other machines; "-" if there is none. */
const char *pfs_node_mountpoint(const struct pfs_node *node);

#endif
