/* The agent's second thread. It asks the safekeepers whom they hear from, takes signals, and feeds
 * systemd's watchdog. It never touches a mount or a server, so it can end them when they hang, or
 * this host is cut off.
 *
 * Another host takes over when most safekeepers haven't heard the primary's mount for the timeout.
 * So the primary runs only until a timeout after the moment at which most of them say they heard
 * it. Then it is paused, since it may be they who are silent, and ended if that lasts. That is for
 * the clients' sake; no commit depends on it. */
#ifndef PFS_APPS_HA_HA_WATCH_H
#define PFS_APPS_HA_HA_WATCH_H

#include <pthread.h>

#include "apps/ha/ha.h"
#include "apps/ha/server_pause.h"
#include "apps/ha/writer_news.h"
#include "consensus/link/trunks.h"
#include "net/metrics_http.h"

enum pfs_ha_role { PFS_HA_SPARE, PFS_HA_STARTING, PFS_HA_STANDBY, PFS_HA_PRIMARY };
extern const char *const pfs_ha_roles[];

struct pfs_ha_watch {
    /* Written by the agent. */
    struct pfs_compute fence;
    _Atomic pid_t server;
    _Atomic uint32_t named; /* the branch that has the name */
    atomic_bool reads;      /* its turn reads much WAL, and may take any time */
    _Atomic enum pfs_ha_role role;
    atomic_bool commits;           /* a server in the role of the primary accepts them */
    atomic_bool bad_configuration; /* Postgres has refused it, and no server has run since */
    _Atomic uint64_t takeovers;
    _Atomic uint64_t stuck_ms; /* the thread counts, and the agent sets it to 0 at each turn */

    /* Written by the thread. */
    atomic_bool stop, step_down, step_up;
    atomic_bool cut_off; /* the primary is paused */
    struct pfs_server_pause pause;
    uint64_t lease_ms;   /* until then, no other host takes over for the mount's silence */
    uint64_t unheard_ms; /* for so long, no quorum was known to hear from the mount */
    uint64_t looked_ms;
    pid_t mount;               /* the one that was last seen, */
    uint64_t term;             /* and its term; 0: not known yet */
    bool replaced;             /* its branch has a later one */
    struct pfs_members asked;  /* in the last round */
    struct pfs_trunks *trunks; /* to these, while all of them answer; otherwise NULL */
    struct pfs_trunk_link *links[PFS_MEMBERS_MAX];

    struct pfs_ha *ha;
    struct pfs_metrics_http *http;
    pthread_t thread;
    atomic_bool ends;
    pthread_mutex_t mu;               /* guards the rest */
    struct pfs_members listed;        /* in the agent's catalog */
    struct pfs_members members;       /* those that are asked: the same, or by a configuration */
    uint32_t config_of;               /* of this branch, */
    uint64_t config_term, generation; /* which is named by these */
    struct pfs_reports reports;
    uint64_t asked_ms; /* when they were asked for */
    struct {
        uint32_t branch; /* the named one, while they miss its writer; or 0 */
        uint64_t term, since_ms;
    } missed;
};

/* The role as others see it: a primary is starting for as long as it accepts no commits. */
enum pfs_ha_role pfs_ha_watch_shown_role(const struct pfs_ha_watch *w);

/* Blocks the signals that the thread takes; call this before any other thread starts. */
void pfs_ha_watch_signals(void);
/* Errors: those of the health port. */
int pfs_ha_watch_start(struct pfs_ha_watch *w, struct pfs_ha *ha) PFS_MUST_USE;
void pfs_ha_watch_stop(struct pfs_ha_watch *w);

/* What the last reports say about a branch's writer. Returns when they were asked for. */
uint64_t pfs_ha_watch_writer(struct pfs_ha_watch *w, uint32_t branch, struct pfs_writer_news *out);
/* Since when all reports have missed the named branch's writer of this term; or UINT64_MAX. */
uint64_t pfs_ha_watch_missed_since(struct pfs_ha_watch *w, uint32_t branch, uint64_t term);

#endif
