/* A served volume on simulated machines (cluster_os.h): what its parts share.
 *
 *   cluster_world.c    directs a run: starts processes, and at the end checks that all is there
 *   cluster_faults.c   the faults, and their ends
 *   cluster_servers.c  the main functions of safekeepers and pageservers
 *   cluster_mounts.c   that of mounts, which do with a node what fs/mount does
 *   cluster_files.c    their users, who read and append to one file in each branch
 *   cluster_admin.c    their users who change branches, snapshots and safekeepers
 *   cluster_trials.c   runs with a script, for what chance would hardly bring about
 *   cluster_orders.c   what these have their mounts do
 *   cluster_disasters.c  one more of these: copies of the store, lost disks, and recovery
 *   cluster_model.c    what the users were told, and the rules for it */
#ifndef PFS_TESTS_SIM_CLUSTER_WORLD_H
#define PFS_TESTS_SIM_CLUSTER_WORLD_H

#include <jansson.h>

#include "fs/node/node.h"
#include "tests/sim/cluster_model.h"
#include "tests/sim/cluster_os.h"

#define KEEPER_PORT 5454
#define SERVER_PORT 5455
#define STORE_URL   "file://" OS_ROOT "store"

/* The machines. The number of a safekeeper's is also its id. */
enum { FIRST_KEEPER = 1, FIRST_SERVER = 6, FIRST_CLIENT = 8 };

enum job {
    JOB_WRITE,   /* mounts a branch, and appends to a file that it keeps open */
    JOB_MONITOR, /* mounts the volume, and only reads */
    JOB_VIEW,    /* mounts a branch read-only, and reads it once */
    JOB_MIXED,   /* mounts the volume, and reads and appends by paths */
    JOB_ADMIN,   /* mounts the volume, and sends requests */
    JOB_VERIFY,  /* after the faults: reads all, and writes to each branch */
    JOB_OBEY,    /* mounts the volume, and carries out the orders of a trial */
    JOBS = JOB_VERIFY
};
enum request { SNAPSHOT, BRANCH, RESET, RESTORE, PROMOTE, DELETE, MEMBERS, REQUESTS };
enum fault { STALL, KILL, STOP, POWER_CUT, PARTITION, CUT, SLOW, DISK_FULL, FAULTS };

/* What happens how often; the seed chooses one. */
struct scenario {
    const char *name;
    unsigned jobs[JOBS], requests[REQUESTS], faults[FAULTS];
    unsigned victims[3];  /* safekeepers, pageservers, clients */
    unsigned names;       /* of branches that are used */
    unsigned takeover_in; /* one in so many writers takes over; 0: none */
};

/* A run that follows a script, with one or two branches. The seed still chooses the schedule, the
 * sizes, and the faults of pageservers. */
struct trial {
    const char *name;
    void (*run)(void);
    unsigned disk_mib; /* of each pageserver; 0: plenty */
    bool in_directory; /* the volume is, on the first pageserver */
};

#define TRIALS 13
extern const struct trial trials[TRIALS];
void trial_disasters(void);

typedef void order_fn(struct pfs_node *node);

/* What the director knows about a machine. */
struct host {
    enum job job;
    unsigned name; /* of the job's branch */
    bool takeover;
    bool resumes;     /* its process continues the mount of the last one */
    uint32_t written; /* the last entry whose write has returned */
    char dir[128];    /* of its mount */
    struct pfs_kept_journal journals[MODEL_BRANCHES]; /* what a supervisor keeps */
    order_fn *order;   /* that it is carrying out; NULL: none. The key of os_wake() */
    uint64_t amount;   /* of the order */
    uint64_t pause_ns; /* its process stalls so long when it has opened a file to read */
    bool writes;       /* it appends, and has had an acknowledgement */
    bool stop;         /* as by SIGTERM; the key of os_wake() */
    bool dies_at_ack;  /* os_trap() after the next fsync */
    bool wipe;         /* its disk is to be replaced */
    bool succeeded;    /* JOB_VERIFY has done all */
    uint64_t start_ns; /* of its process; without one: of the next */
    uint64_t mend_ns;  /* when its network and disk work again; 0: they do */
    uint64_t busy_ns;  /* since when its user waits unreported; 0: not at all. The watcher's key */
    uint64_t asked;    /* a bit for each branch that its users have tried to write */
    uint64_t owner_since; /* it was elected as the volume's owner then, and isn't ending; 0: no */
};

/* A change of safekeepers. It is repeated until it succeeds. */
struct member_change {
    unsigned leaves, joins; /* ids; 0: none */
    unsigned by;            /* the machine whose request is under way; 0: none */
};

enum count {
    ACKS,
    READS,
    ELECTIONS,
    OWNERS,
    FENCED,
    CHANGES,
    MEMBER_CHANGES,
    INJECTED,
    AUDITS,
    RESCUES,
    COUNTS
};

struct world {
    const char *name; /* of the scenario or trial */
    const struct scenario *scenario;
    const struct trial *trial; /* one without a name: none */
    struct host hosts[OS_MACHINES];
    unsigned members, former_members; /* a bit for each safekeeper */
    unsigned frozen;                  /* the same for those whose fault doesn't end by itself */
    struct member_change change;
    bool served;        /* the volume has its safekeepers */
    bool calm;          /* the faults are over */
    size_t flush_bytes; /* of journal, for a layer */
    unsigned idle_s;
    uint64_t counts[COUNTS];
    struct model model;
};

extern struct world *world;

static inline struct host *this_host(void)
{
    return &world->hosts[os_self->machine];
}

/* Direct a run in the working directory; `os` and `world` are shared and zeroed. scenario: a name,
 * or NULL. Returns if no rule was broken. */
void world_run(uint64_t seed, const char *scenario);
/* Direct the scenario "bucket", for world_run() (cluster_bucket.h). */
void bucket_run(void);
/* For trials: start a machine's process; let time pass; let it pass until something is done, which
 * is a matter of progress. */
void world_start(unsigned machine);
void world_pass(uint64_t ns);
void world_await(bool (*done)(void), const char *what);
/* Let the faults last as long as they were meant to. */
void world_outlast_faults(void);
/* An index, by these weights. */
unsigned world_choose(const unsigned *weights, unsigned n);

/* Let one fault happen; end those of a machine. */
void faults_inject(void);
void faults_mend(unsigned machine);
/* Let as many safekeepers fail as a quorum can spare, but none of `spared`, until faults_thaw(). */
void faults_freeze(unsigned spared);
void faults_thaw(void);
/* End a machine's process, and let the next begin after a while. */
void faults_kill(unsigned machine, uint64_t down_ns);

/* The main functions of processes. */
void run_mkfs(void);
void run_safekeeper(void);
void run_pageserver(void);
void run_mount(void);
/* What all nodes have, and the options in `list`. */
void node_options(struct pfs_mount_options *opt, const char *list);

/* What users of a mount do. id: of a branch or a view. */
struct reading {
    uint32_t last; /* the file's last entry */
    uint64_t n;
};
int files_find(struct pfs_node *node, unsigned name, uint32_t *id);    /* in the node's catalog */
int files_look_up(struct pfs_node *node, unsigned name, uint32_t *id); /* as branches/NAME */
int files_read(struct pfs_node *node, uint32_t id, bool whole, struct reading *out);
int files_read_point(struct pfs_node *node, const char *point, bool whole, struct reading *out);
/* Start a thread that checks the rule "silent" for this mount when the director wakes it. */
void files_watch(struct pfs_node *node);
void files_expect_problem(struct pfs_node *node, const char *what);
/* Append and sync until then, and at least once. since_ns: when the user began to ask for the
 * branch. Returns whether all was acknowledged. */
bool files_append(struct pfs_node *node, unsigned name, uint32_t id, uint64_t since_ns,
                  uint64_t until_ns);
/* Takes the request. *id: that in the answer. */
int admin_call(struct pfs_node *node, json_t *request, uint32_t *id);
void admin_request(struct pfs_node *node, enum request request);
void admin_check_snapshot(struct pfs_node *node, unsigned number, bool whole);

/* Orders. Each is about the branch of its host, and fails the run unless it succeeds. */
order_fn order_append;    /* entries, for `amount` nanoseconds and at least once */
order_fn order_read;      /* all entries */
order_fn order_take_over; /* and append */
order_fn order_bulk;      /* write `amount` bytes to another file, and sync them */
order_fn order_fill;      /* ... until there is no room for the least write */
order_fn order_remove;    /* that file */
order_fn order_recover;   /* collect history until `amount` bytes can be written again */
order_fn order_collect;   /* all history */
order_fn order_branch;    /* make the branch */
order_fn order_branches;  /* make `amount` others, and write to each */
order_fn order_resume;    /* all that the last process wrote is there */
order_fn order_snapshot;  /* of main */
order_fn order_members;   /* one change of safekeepers */

#endif
