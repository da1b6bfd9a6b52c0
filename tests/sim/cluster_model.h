/* What the users of the volume were told, and the rules that it has to obey.
 *
 * Each branch has one file, to which users append entries. No entry is written twice, and the model
 * knows which one each was appended to. So the entries form a tree, and a state of the file is one
 * entry with its ancestors. A failure begins with the name of the rule:
 *
 *   lost      all states of a branch that were acknowledged or shown lie on one line: there is one
 *             writer, and each begins with all that was acknowledged before
 *   now       a snapshot, a new branch, a reset and a read-only mount have all that was
 *             acknowledged before the call began
 *   content   a file holds exactly the entries of its state, and a snapshot never changes
 *   name      what begins after a reset, restore, promotion or deletion has returned doesn't reach
 *             the branch that had the name before
 *   election  a mount is only elected for branches that its users write, and no pageserver replaces
 *             an owner that is connected
 *   fenced    a connected writer keeps its branch, unless another asks for a takeover
 *   error     reading gives no error: it waits
 *   progress  when the faults are over, all that was begun ends, and each branch can be written;
 *             also if those of a minority of the safekeepers last
 *   silent    a mount reports a problem while its writer waits for long, or has no space
 *   room      writers get ENOSPC before the owner's disk is full, and can still remove files; the
 *             owner counts all that it has granted, also after a crash
 *   trim      safekeepers drop the journal that is published
 *   cost      a full safekeeper gets only probes, and idle branches cost next to nothing
 *   crash     no process ends by an assertion or a signal
 *
 * The rules know only what users see, the log lines about elections, the owner's count of grants,
 * the use of disks and network, and when there were faults. */
#ifndef PFS_TESTS_SIM_CLUSTER_MODEL_H
#define PFS_TESTS_SIM_CLUSTER_MODEL_H

#include <stdbool.h>
#include <stdint.h>

#define MODEL_ENTRIES   16384
#define MODEL_BRANCHES  64 /* ids; sets of them are bits */
#define MODEL_NAMES     3
#define MODEL_SNAPSHOTS 64

extern const char *const model_names[MODEL_NAMES];

/* What was known at a moment. */
struct known {
    uint32_t acked[MODEL_BRANCHES]; /* each branch's newest state that is durable */
    uint64_t had[MODEL_NAMES];      /* the branches that have had this name */
    uint64_t lost[MODEL_NAMES];     /* those of them that no longer have it */
};

struct model {
    struct known known;
    unsigned entry_bytes;
    uint32_t n_entries; /* entry 0 stands for the empty file */
    struct {
        uint32_t parent, depth;
    } entries[MODEL_ENTRIES];
    unsigned n_snapshots, n_retired;
    struct {
        bool made, read;
        uint32_t at_least, state;
    } snapshots[MODEL_SNAPSHOTS];
    /* Requests that give a name to another branch: all so far, and those that may yet do so. */
    unsigned renamings[MODEL_NAMES], in_doubt[MODEL_NAMES];
    uint64_t promoted;    /* branches whose writers go on, under the name of the parent */
    uint64_t takeover_ns; /* until when a takeover may have an effect */
};

/* A rule is broken. */
void model_broken(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

uint32_t model_new_entry(uint32_t parent);
/* Whether a state has all of another. */
bool model_contains(uint32_t state, uint32_t part);
/* A branch has this state for good. how: who says so. */
void model_durable(uint32_t branch, uint32_t state, const char *how);
/* Check the rule "now" for what was read. */
void model_now(uint32_t state, uint32_t at_least, const char *what);
/* A name has led to this branch, in a call that began when `before` was known. */
void model_named(const struct known *before, unsigned name, uint32_t branch, const char *what);
/* Whether no fault has come between a machine and a majority of the safekeepers since then. */
bool model_connected(unsigned machine, uint64_t since_ns);
/* For how long a mount's writer has waited without a problem having been seen. */
uint64_t model_silence_ns(unsigned machine);
/* A writer that began at since_ns has got an error, whose message is this thread's. */
void model_fenced(uint32_t branch, uint64_t since_ns);

#endif
