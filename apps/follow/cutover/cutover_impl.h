/* Private state and functions of a cut-over, in which a logical follower takes its source's place
 * (cutover.h). A *finding* is a problem that a check reports. To *fence* the source is to make it
 * read-only. A cut-over stores two files in the follower's state directory, DIR.follow:
 *
 *     checksums                 of what isn't streamed, as it was brought over; JSON, by name
 *     server/production.conf    the lines to add to the cluster's postgresql.conf */
#ifndef PFS_APPS_FOLLOW_CUTOVER_CUTOVER_IMPL_H
#define PFS_APPS_FOLLOW_CUTOVER_CUTOVER_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "apps/follow/cutover/cutover.h"

/* A thread that lifts the fence if the cut-over takes too long (cutover_fence.c). */
struct pfs_fence_timer {
    pthread_t thread;
    bool is_running;
    uint64_t limit_ns;
    atomic_bool is_stopped;
    atomic_bool has_expired; /* also cancels the main thread's work */
    bool has_lifted;         /* read only after the thread has been joined */
};

struct pfs_cutover {
    struct pfs_follow *f;
    const struct pfs_cutover_options *order;
    struct pfs_pg_cluster cluster; /* the follower's */
    struct pfs_logical_scope scope;
    struct pfs_pg_session *source;
    /* An idle session on the source, for lifting the fence; or NULL. It belongs to the timer's
     * thread while that runs. */
    struct pfs_pg_session *spare;
    struct pfs_fence_timer timer;
    uint64_t copy_ms; /* how long the rehearsal has copied what isn't streamed; or 0 */
    char *passwords;  /* the passwords that the user has given, as a JSON object by role */
    json_t *told;     /* its keys: the findings that were printed */
    struct pfs_consent consent; /* the order's, with the obstacles found so far */
    bool lacks_data;            /* an obstacle that the user can't accept */
    uint64_t quiet_ms;          /* when the source's clients were gone; or 0 */
    uint64_t audited_ms;        /* when the source was found unchanged */
};

/* --- cutover_checks.c ------------------------------------------------------------------------- */

/* Connect to the source, and check all that needs no branch. Release *c in any case. */
int pfs_cutover_prepare(struct pfs_follow *f, const struct pfs_cutover_options *o,
                        struct pfs_cutover *c) PFS_MUST_USE;
void pfs_cutover_release(struct pfs_cutover *c);
/* Connect to the follower, or to a copy of it, through the socket in `dir`, and load carry.sql into
 * the session. */
int pfs_cutover_connect(const struct pfs_cutover *c, const char *dir,
                        struct pfs_pg_session **out) PFS_MUST_USE;
/* Print a finding, unless that was done before. A finding of the kind "note" is a warning. Any
 * other kind is an obstacle: "data", or one of PFS_CUTOVER_OBSTACLES. */
void pfs_cutover_report(struct pfs_cutover *c, const char *kind, const char *text);
/* Print the findings in a session's result, whose rows are KIND and TEXT. */
void pfs_cutover_report_findings(struct pfs_cutover *c, const struct pfs_pg_session *s);
/* Print the findings about the source, and the follower's *gaps*: whatever isn't known to equal the
 * source. is_final: also the gaps that catching up would close. */
int pfs_cutover_survey(struct pfs_cutover *c, struct pfs_pg_session *local,
                       bool is_final) PFS_MUST_USE;
/* Fail if any finding forbids the cut-over. Errors: PFS_EPERM. */
int pfs_cutover_verdict(const struct pfs_cutover *c) PFS_MUST_USE;

/* --- cutover_config.c ------------------------------------------------------------------------- */

/* Write production.conf from the source's settings and the user's, and check it. */
int pfs_cutover_draft_config(struct pfs_cutover *c, struct pfs_pg_session *local) PFS_MUST_USE;
/* Append production.conf to the configuration of the follower or a copy. */
int pfs_cutover_install_config(const struct pfs_follow *f,
                               const struct pfs_pg_cluster *to) PFS_MUST_USE;

/* --- cutover_fence.c -------------------------------------------------------------------------- */

/* Make the source's database read-only, and terminate its sessions. From here on, a timer limits
 * the cut-over: when it expires, it lifts the fence and cancels this thread's work. */
int pfs_cutover_fence(struct pfs_cutover *c) PFS_MUST_USE;
/* Stop that timer, if it runs. Returns `err`, or PFS_EIO if the timer has expired. The follower may
 * take over only if this returns 0. */
int pfs_cutover_stop_timer(struct pfs_cutover *c, int err) PFS_MUST_USE;
/* Make the source writable again, if this run or an earlier one has fenced it. After an error, the
 * follower's agent goes on trying. */
int pfs_cutover_unfence(struct pfs_cutover *c) PFS_MUST_USE;

/* --- cutover_passwords.c ---------------------------------------------------------------------- */

/* Read order->passwords into c->passwords. Errors: PFS_EINVAL a line is malformed. */
int pfs_cutover_read_passwords(struct pfs_cutover *c) PFS_MUST_USE;
/* Try each of them at the source, and print the findings. */
int pfs_cutover_try_passwords(struct pfs_cutover *c, struct pfs_pg_session *local) PFS_MUST_USE;

/* --- cutover_rehearsal.c ---------------------------------------------------------------------- */

/* Run the rehearsal: the part of pfs_cutover_rehearse() that follows its checks. */
int pfs_cutover_try(struct pfs_cutover *c, uint64_t *copy_ms) PFS_MUST_USE;

/* --- cutover_source.c ------------------------------------------------------------------------- */

/* Wait until the source's database has no clients. Errors: PFS_EBUSY. */
int pfs_cutover_await_clients(struct pfs_cutover *c) PFS_MUST_USE;
/* Check that the role could fence the source. Errors: PFS_EACCES. */
int pfs_cutover_check_fence(const struct pfs_cutover *c) PFS_MUST_USE;
/* Terminate the sessions of the source's clients. Their pids are left in the session's setting
 * pagefs.ended. */
int pfs_cutover_end_clients(struct pfs_pg_session *source) PFS_MUST_USE;
/* Wait until nobody writes, and no client meets an SQL condition. Errors: PFS_EBUSY. */
int pfs_cutover_await_none(const struct pfs_cutover *c, const char *condition) PFS_MUST_USE;

/* --- unstreamed.c ----------------------------------------------------------------------------- */

/* Copy the data that logical decoding leaves out, compare it again, and add the source's checksums
 * to the JSON object `checksums`. What a follower must not have, such as passwords, is left in an
 * open transaction. */
int pfs_unstreamed_carry(struct pfs_cutover *c, struct pfs_pg_session *local,
                         json_t *checksums) PFS_MUST_USE;
/* Like pfs_unstreamed_carry(), but only add the source's checksums, and copy nothing. */
int pfs_unstreamed_checksums(struct pfs_pg_session *source, json_t *checksums) PFS_MUST_USE;

#endif
