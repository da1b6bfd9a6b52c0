/* The watchdog thread of the `pagefs ha` agent. It asks the safekeepers which writers they hear
 * from, handles signals, and feeds systemd's watchdog. It never accesses a mount or a server, so it
 * can stop them when they hang, or when this host is cut off.
 *
 * Another host takes over when a majority of the safekeepers hasn't heard from the primary's mount
 * for the timeout. So the primary runs for only one timeout after a majority is last known to have
 * heard from it. Then it is paused, since the safekeepers may be the ones that are down, and it is
 * stopped if the silence lasts. This only serves the clients; no commit's safety depends on it. */
#ifndef PFS_APPS_HA_HA_WATCH_H
#define PFS_APPS_HA_HA_WATCH_H

#include <pthread.h>

#include "apps/ha/ha.h"
#include "apps/ha/writer_liveness.h"
#include "consensus/link/trunks.h"
#include "net/metrics_http.h"
#include "pg/process/server_pause.h"

enum pfs_ha_role { PFS_HA_SPARE, PFS_HA_STARTING, PFS_HA_STANDBY, PFS_HA_PRIMARY };
extern const char *const pfs_ha_roles[];

struct pfs_ha_watch {
    /* Written by the agent. */
    struct pfs_compute fence;
    _Atomic pid_t server;
    _Atomic uint32_t named; /* the *named* branch: the one that currently has the name ha->branch */
    /* The agent is reading much WAL, so this iteration of its loop has no time limit. */
    atomic_bool reads;
    _Atomic enum pfs_ha_role role;
    atomic_bool commits;           /* the primary on this host accepts commits */
    atomic_bool bad_configuration; /* Postgres refused it, and no server has run since */
    atomic_bool standby_fails;     /* the standby on this host serves old rows, or none */
    _Atomic uint64_t takeovers;
    /* Increased by the watchdog; the agent resets it to 0 in each iteration. */
    _Atomic uint64_t stuck_ms;

    /* Written by the watchdog thread. */
    atomic_bool stop, step_down, step_up;
    atomic_bool cut_off; /* the primary is paused */
    struct pfs_server_pause pause;
    uint64_t lease_ms;   /* until this time, no other host takes over because our mount is silent */
    uint64_t unheard_ms; /* how long no quorum is known to have heard from the mount */
    uint64_t polled_ms;
    pid_t mount;               /* the mount process that was last seen */
    uint64_t term;             /* that mount's term; 0: not known yet */
    bool replaced;             /* its branch has a later term */
    struct pfs_members asked;  /* the safekeepers asked in the last round */
    struct pfs_trunks *trunks; /* connections to them, while all answer; otherwise NULL */
    struct pfs_trunk_link *links[PFS_MEMBERS_MAX];

    struct pfs_ha *ha;
    struct pfs_metrics_http *http;
    pthread_t thread;
    atomic_bool ends;
    pthread_mutex_t mu;        /* guards the rest */
    uint8_t journals[16];      /* the id of the journals that the agent's catalog names */
    struct pfs_members listed; /* the safekeepers in the agent's catalog */
    /* The safekeepers to ask: `listed`, or the members of a configuration that was reported. */
    struct pfs_members members;
    uint32_t config_of;               /* the branch that this configuration belongs to */
    uint64_t config_term, generation; /* these identify the configuration */
    struct pfs_reports reports;
    uint64_t asked_ms; /* when the reports were requested */
    struct {
        uint32_t branch; /* the named branch, while the reports show its writer as missing; or 0 */
        uint64_t term, since_ms;
    } missed;
};

/* The role as others see it: a primary is starting for as long as it accepts no commits. */
enum pfs_ha_role pfs_ha_watch_shown_role(const struct pfs_ha_watch *w);

/* Blocks the signals that the thread takes; call this before any other thread starts. */
void pfs_ha_watch_signals(void);
/* Start the watchdog thread. Errors: those of opening the health port. */
int pfs_ha_watch_start(struct pfs_ha_watch *w, struct pfs_ha *ha) PFS_MUST_USE;
void pfs_ha_watch_stop(struct pfs_ha_watch *w);

/* Set *out to the state of a branch's writer, according to the safekeepers' last reports. Returns
 * the time at which those reports were requested. */
uint64_t pfs_ha_watch_writer(struct pfs_ha_watch *w, uint32_t branch,
                             struct pfs_writer_liveness *out);
/* Since when all reports have shown the named branch's writer of this term as missing; or
 * UINT64_MAX. */
uint64_t pfs_ha_watch_missed_since(struct pfs_ha_watch *w, uint32_t branch, uint64_t term);

#endif
