/* The table of nodes lets one pageserver process serve all volumes below a prefix
 * (fs/registry/registry.h) at one port.
 *
 *     closed ──▶ opening ──▶ open ──▶ closing ──▶ closed
 *                   └──────▶ closed, with an error that its callers get until the next attempt
 *
 * A volume opens when a call arrives for it or it has work due (due_work.h), if this pageserver is
 * the one that should own it (placement.h). It closes when it was unused for a while, belongs to
 * another pageserver, or is deleted. While it isn't open, a pageserver that is one of its readers
 * answers reads from a read-only copy of the volume (node_table_reader.c).
 *
 * Invariants
 * 1. A volume is opened and closed by a thread of its own, which holds no lock meanwhile. An open
 *    one has only a task, and a closed one only its entry in the table.
 * 2. A caller enters a volume only while it is open, under the lock under which it is found idle.
 *    So a call is either carried out, or refused with PFS_EAGAIN before anything was done.
 * 3. Placement only decides who tries. A volume that another pageserver has is opened as by a
 *    standby: after an election on its safekeepers.
 * 4. Before a volume answers its first call, the store has a reminder that it must be opened
 *    again. Only a close that has published everything replaces that.
 *
 * Threads: any, except create, start, wait and destroy. */
#ifndef PFS_NODE_NODE_TABLE_H
#define PFS_NODE_NODE_TABLE_H

#include "fs/node/node.h"
#include "fs/registry/registry.h"

struct pfs_node_table;

struct pfs_node_table_config { /* everything is borrowed until the table is destroyed */
    const char *prefix;        /* a full URL, or an absolute path */
    const char *local; /* parent of the volumes' local directories; NULL if `prefix` is a path */
    /* The configuration of each node. Its options apply to all volumes, and include `listen`. The
     * table adds `trunks`. */
    struct pfs_node_config node;
    const char *advertise; /* this pageserver's entry in the option pageservers; NULL: detect it */
    uint64_t close_after_ns; /* close a volume that has been unused for this long */
    /* Carries out a request about the prefix (fs/serve/listener.h). Its context is the table. */
    int (*request)(void *table, const struct pfs_rights *rights, const char *text, size_t len,
                   char **answer);
    /* attach, which may be NULL, is called when a volume has been opened. If its result isn't NULL,
     * detach is called with that result before the volume is closed. */
    void *(*attach)(struct pfs_node *node);
    void (*detach)(void *attached);
};

/* Open the registry and the port. Errors: those of pfs_registry_open(), pfs_listener_create() and
 * pfs_peers_create(). */
int pfs_node_table_create(const struct pfs_node_table_config *config,
                          struct pfs_node_table **out) PFS_MUST_USE;
/* Begin to serve. Errors: no thread can be started; those of the store. */
int pfs_node_table_start(struct pfs_node_table *t) PFS_MUST_USE;
/* Begin to close all volumes, in parallel, and open no more. A second call cancels their waits, as
 * with pfs_node_stop(). */
void pfs_node_table_stop(struct pfs_node_table *t);
/* Wait until the table was stopped, and all volumes and connections are closed. Returns the first
 * error of closing a volume since the stop. */
int pfs_node_table_wait(struct pfs_node_table *t);
/* Stop the table, wait for it, and free it. t may be NULL. */
void pfs_node_table_destroy(struct pfs_node_table *t);

/* The table's parts; the results are borrowed. */
struct pfs_registry *pfs_node_table_registry(struct pfs_node_table *t);
const struct pfs_mount_options *pfs_node_table_options(const struct pfs_node_table *t);
struct pfs_tls *pfs_node_table_tls(struct pfs_node_table *t); /* NULL: no TLS */
struct pfs_peers *pfs_node_table_peers(struct pfs_node_table *t);
/* Problems that aren't specific to one volume. */
struct pfs_problems *pfs_node_table_problems(struct pfs_node_table *t);
/* The directory that contains each volume's local directory, named by its uuid; "" if the prefix is
 * itself a local directory. */
struct pfs_path pfs_node_table_local(const struct pfs_node_table *t);

/* Get a volume's node, and pin it until pfs_node_table_put(). The volume is opened if necessary.
 * Errors: PFS_EAGAIN the volume belongs to another pageserver, or is slow to open; PFS_ENOENT there
 * is no such volume; those of opening it. */
int pfs_node_table_open(struct pfs_node_table *t, const uint8_t uuid[16],
                        struct pfs_node **out) PFS_MUST_USE;
/* Like pfs_node_table_open(), but only if the volume is already open here. This use doesn't keep
 * the volume open afterwards. */
bool pfs_node_table_peek(struct pfs_node_table *t, const uint8_t uuid[16], struct pfs_node **out);
void pfs_node_table_put(struct pfs_node_table *t, struct pfs_node *node);

/* The registry's cached list of volumes has changed: make the table act on the change now. */
void pfs_node_table_changed(struct pfs_node_table *t);
/* Wait until a volume that the registry's cached list shows as deleted is closed here. Other
 * pageservers close it within seconds. Errors: PFS_ECANCELED. */
int pfs_node_table_evict(struct pfs_node_table *t, const uint8_t uuid[16]) PFS_MUST_USE;

/* How many volumes aren't closed here, although another pageserver should own them. */
unsigned pfs_node_table_leaving(struct pfs_node_table *t);
/* Wait until pfs_node_table_leaving() is 0, here and on all pageservers that answer. Errors:
 * PFS_ECANCELED; PFS_EIO the table was stopped. */
int pfs_node_table_await_moves(struct pfs_node_table *t) PFS_MUST_USE;

enum pfs_volume_state {
    PFS_VOLUME_CLOSED,
    PFS_VOLUME_OPENING, /* also while waiting for the volume's current owner to go away */
    PFS_VOLUME_OPEN,
    PFS_VOLUME_CLOSING,
};

struct pfs_node_table_stats {
    uint64_t known, assigned;
    uint64_t opening, open, closing, failed, copies, failed_copies;
    uint64_t opens, failures; /* since the start */
};
extern const struct pfs_metric pfs_node_table_metrics[]; /* the last row has no name */

/* The answer to pageserver.status: "address", "drained", the fields above, "pageservers"
 * (pfs_peers_status()), and "volumes", a list of { "name", "uuid", "pageserver": the one that
 * should have it, "state": "closed", "opening", "open", "closing" or "failed", and then "error";
 * "problems", if it has any; "readers" (pfs_peers_readers()) }. "verified" is about the volume
 * whose objects were verified longest ago. "safekeepers" is pfs_trunks_status(). It opens nothing.
 * NULL: out of memory. */
json_t *pfs_node_table_status(struct pfs_node_table *t);

#endif
