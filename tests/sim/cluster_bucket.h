/* The scenario "bucket": a volume that is only in object storage, without safekeepers. Machines
 * mount it in turn, or take it from each other, over links that are slow and stall.
 *
 *   cluster_bucket.c        directs a run, and causes the faults
 *   cluster_bucket_users.c  the mounts, and what their users do
 *   cluster_bucket_file.c   the one file of each branch, and its states
 *   cluster_bucket_audit.c  compares a volume with what the users were told
 *   cluster_bucket_rollback.c  the scenario "rollback", in which the store also goes back in time
 *
 * Each write or truncation makes a new state, an entry in the tree of cluster_model.h. Whenever a
 * mount reports something new as saved, all mounts are paused, and the auditor reads the volume on
 * a machine with an empty disk. A failure begins with the name of the rule:
 *
 *   saved     the bucket has all writes, branches, snapshots and names that were covered by a
 *             successful sync or close, by a status with lag_bytes 0, or by an fsync on main
 *             without max_upload_lag. That holds even if the mount had been fenced
 *   patience  a close or a sync fails only after a takeover, an outage or a lost reply
 *   unsent    once a machine is back, each write that it acknowledged is in its branch, or in an
 *             unsent-* branch
 *   newest    the bucket has all that its writer wrote to a branch before the root's newest_ns
 *   name      a branch's new name reaches the bucket only with what was acknowledged before it
 *   content   a file has exactly the bytes of one state, and a snapshot never changes
 *   error     nothing else fails without a takeover or an outage
 *   progress  when the faults are over, each mount ends */
#ifndef PFS_TESTS_SIM_CLUSTER_BUCKET_H
#define PFS_TESTS_SIM_CLUSTER_BUCKET_H

#include "tests/sim/cluster_world.h"

#define BUCKET_STATES    2048
#define BUCKET_BRANCHES  96
#define BUCKET_SNAPSHOTS 4
#define BUCKET_NAMES     12
#define FILE_CELLS       96
#define CELL_BYTES       3000 /* so that writes and truncations end within pages */

enum { AUDITOR = 1, FIRST_MOUNT = 2 };

struct file_state {
    unsigned n_cells;
    uint16_t cells[FILE_CELLS]; /* the state that wrote each; 0: it is a hole */
    unsigned branch;            /* on which it was made */
    unsigned acked_by;          /* the machine on which an fsync followed it; 0: none did */
    uint64_t generation;        /* of its writer's roots */
    uint64_t done_ns;           /* wall clock: when its call returned; 0: it hasn't */
};

/* The least that a volume has. Each field only grows. */
struct contents {
    struct branch_contents {
        bool exists;
        unsigned name; /* 0 for main, N for bN; a new name has a higher number */
        uint32_t state;
    } branches[BUCKET_BRANCHES];
    enum snapshot_stage {
        SNAPSHOT_ABSENT,
        SNAPSHOT_MADE,
        SNAPSHOT_RENAMED
    } snapshots[BUCKET_SNAPSHOTS];
};

struct bucket_host {
    struct contents acked; /* what its disk has even after a power cut */
    uint64_t generation;   /* of its last mount's roots */
    uint64_t mended_ns;    /* the end of its link's last stall */
    uint64_t outage_ns;    /* and of the last one that may have outlasted the timeout */
};

struct bucket_world {
    struct bucket_host hosts[OS_MACHINES];
    struct file_state states[BUCKET_STATES];
    /* Two machines may give one id to different branches, so the model uses indexes into this. */
    struct branch_identity {
        uint32_t id;
        uint64_t created_ns;
    } branches[BUCKET_BRANCHES];
    struct named_state {
        unsigned branch;
        uint32_t state;
    } snapshots[BUCKET_SNAPSHOTS];
    struct named_state renamings[BUCKET_NAMES]; /* what was acknowledged when each name was given */
    unsigned n_branches, n_names, n_snapshots;
    struct contents saved;
    uint32_t segment_bytes;
    bool allows_lag;         /* some mounts have max_upload_lag, so takeovers give their consent */
    bool has_rollbacks;      /* the scenario is "rollback" */
    bool rolls_back_at_trap; /* instead of a crash */
    uint64_t rolled_back_ns; /* since when the store may lack what was saved; 0: it doesn't */
    bool wants_audit;
    bool all_returned; /* each machine has come back, and has uploaded what it had */
};

extern struct bucket_world *bucket;

/* The main functions of processes. */
void bucket_run_mount(void);
void bucket_run_auditor(void);
/* Open this machine's node. Only once in a process. */
int bucket_open(const char *options, enum pfs_node_role role, struct pfs_node **out);

/* The same for a reader of its local directory. */
int bucket_open_dir(struct pfs_node **out);

/* For the director: copy the store's objects, and put that copy in their place. */
void bucket_take_snapshot(void);
void bucket_roll_back(void);
/* The main functions of the processes with which the scenario "rollback" ends. */
void bucket_mount_and_leave(void);
void bucket_expect_refusal(void);
void bucket_read_own_directory(void);

/* The model's index of a branch, and the number in its name. */
unsigned bucket_branch(const struct pfs_branch_ref *ref);
unsigned bucket_name(const struct pfs_branch_ref *ref);
struct pfs_path bucket_snapshot_name(unsigned number, enum snapshot_stage stage);
/* A mount has reported this as saved. If any of it is new, returns only after an audit.
 * asked_ns: when the mount was asked to look at the store; 0: it wasn't. */
void bucket_note_saved(const struct contents *covered, const char *how, uint64_t asked_ns);
/* The same for a commit, which only a later audit may check. */
void bucket_note_commit(unsigned branch, uint32_t state);
/* Read all branches, and check the rule "unsent" for a machine's writes (0: for all machines). */
int bucket_check_unsent(struct pfs_node *node, unsigned machine);

struct bucket_file {
    struct pfs_tree *tree;
    struct pfs_handle *handle; /* NULL: there is no file */
    struct pfs_attr attr;
    uint32_t state;
};

enum file_change { WRITE_LITTLE, WRITE_MUCH, TRUNCATE };

/* Open the file of a branch or view, find its state, and check all its bytes. Close it even after
 * an error. */
int bucket_file_open(struct pfs_node *node, uint32_t id, bool writes, struct bucket_file *f);
void bucket_file_close(struct bucket_file *f);
/* Both in one. */
int bucket_file_read(struct pfs_node *node, uint32_t id, uint32_t *state);
int bucket_file_change(struct bucket_file *f, unsigned branch, enum file_change change);
int bucket_file_sync(struct bucket_file *f);

#endif
