/* Decides what a keeper does with one mount. These are pure functions: csi_mount_keeper.c observes
 * the mount four times a second, and carries out the action.
 *
 * A supervisor *stays* if this keeper has started it, or if in the role `all` it runs the current
 * program. Any other is *foreign*. The keeper becomes ready when no mount is *awaited*.
 *
 *     state      supervisor  the mount is      awaited  action
 *     NEW        (not observed yet)            yes
 *     KEPT       stays       serving           no
 *     STARTING   stays       paused            yes
 *     FOREIGN    foreign     serving, paused   yes      the newest keeper takes it over
 *     STRANDED   foreign     anything          no       as for FOREIGN
 *     FAILING    any         dead, fenced      no
 *     ORPHANED   none        serving           yes      revive, once the worker has ended
 *     PAUSED     none        paused            yes      the oldest revives, others continue it
 *     DEAD       none        dead              no       revive, which mounts it again
 *     FENCED     none        fenced            no       revive, which lets go of its connection
 *     RELEASED   none        fenced            no
 *
 * Other keepers and the mount's own processes change what is observed at any time, so any state can
 * follow any other. The usual ways are these:
 *
 *     NEW -> FOREIGN -> KEPT                      a newer pod takes a running mount over
 *     KEPT -> PAUSED -> KEPT                      the supervisor was killed
 *     KEPT -> FAILING -> DEAD -> KEPT             a repair
 *     KEPT -> FAILING -> FENCED -> RELEASED       another writer has acquired the branch
 *     FOREIGN -> STRANDED -> PAUSED or DEAD       its volume was deleted, or its disk has failed
 *
 * Two states record the result of an action, and last as long as their row holds. STRANDED follows
 * a takeover that found that no version could continue the mount. RELEASED follows a revival that
 * found it fenced, once nobody holds its connection.
 *
 * In every state, a mount that is ending is finished. Otherwise a keeper that is leaving only parks
 * the mounts of its own supervisors. After a failure, every action but parking waits for a while.
 *
 * Invariants:
 *  1. Only the newest keeper takes a mount from another supervisor.
 *  2. Only the oldest keeper gives a mount up, after CSI_KEEPER_ATTEMPTS failures in one pause.
 *  3. A keeper that is leaving starts no supervisor.
 *  4. A mount is continued, revived or given up only while it has no supervisor. */
#ifndef PFS_APPS_CSI_CSI_KEEPER_PLAN_H
#define PFS_APPS_CSI_CSI_KEEPER_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "apps/csi/csi_mounts.h"

#define CSI_KEEPER_ATTEMPTS 8 /* to continue a paused mount; they take a minute */

enum csi_keeper_state {
    CSI_KEEPER_NEW,
    CSI_KEEPER_KEPT,
    CSI_KEEPER_STARTING,
    CSI_KEEPER_FOREIGN,
    CSI_KEEPER_STRANDED,
    CSI_KEEPER_FAILING,
    CSI_KEEPER_ORPHANED,
    CSI_KEEPER_PAUSED,
    CSI_KEEPER_DEAD,
    CSI_KEEPER_FENCED,
    CSI_KEEPER_RELEASED,
};

enum csi_keeper_action {
    CSI_KEEPER_WAIT,
    CSI_KEEPER_PARK,      /* end the supervisor, if another pod holds the connection */
    CSI_KEEPER_FINISH,    /* csi_step_finish() */
    CSI_KEEPER_TAKE_OVER, /* replace a foreign supervisor */
    CSI_KEEPER_CONTINUE,  /* start a supervisor; if that fails, an older keeper still can */
    CSI_KEEPER_REVIVE,    /* csi_step_revive() */
    CSI_KEEPER_GIVE_UP,   /* csi_step_revive(), without another attempt to continue the mount */
};

enum csi_supervisor_kind {
    CSI_SUPERVISOR_NONE,
    CSI_SUPERVISOR_OURS,
    CSI_SUPERVISOR_CURRENT, /* another keeper's, which stays */
    CSI_SUPERVISOR_FOREIGN,
};

/* What a keeper observes of a mount and of itself. */
struct csi_keeper_facts {
    enum csi_mount_state mount;
    enum csi_supervisor_kind supervisor;
    bool is_ending;
    bool is_oldest, is_newest; /* among the node's keepers */
    bool is_leaving;
    bool has_own_pod; /* the role `mounts`: its supervisors would be killed with its container */
    uint64_t now_ns;
};

/* What a keeper remembers of a mount. It begins as zeros. */
struct csi_keeper_plan {
    enum csi_keeper_state state;
    enum csi_keeper_action action;
    unsigned failures; /* of actions, in a row */
    unsigned attempts; /* to revive the mount that have failed during this pause */
    uint64_t retry_ns; /* no action before this time */
};

enum csi_keeper_result {
    CSI_RESULT_DONE,
    CSI_RESULT_POSTPONED, /* a takeover wasn't tried, because of another mount's */
    CSI_RESULT_CANCELED,
    CSI_RESULT_BUSY, /* another process is working on the mount */
    CSI_RESULT_FAILED,
    CSI_RESULT_STRANDED, /* of a takeover: see above */
    CSI_RESULT_RELEASED, /* of a revival: see above */
};

/* The next state, and what to do in it. */
struct csi_keeper_plan csi_keeper_decide(struct csi_keeper_plan plan,
                                         const struct csi_keeper_facts *facts);

/* The next state, after plan.action has ended with this result. */
struct csi_keeper_plan csi_keeper_conclude(struct csi_keeper_plan plan,
                                           enum csi_keeper_result result, uint64_t now_ns);

/* Whether the keeper's readiness waits for a mount in this state. */
bool csi_keeper_awaits(enum csi_keeper_state state);

#endif
