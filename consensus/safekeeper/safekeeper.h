/* A safekeeper: a listening socket, connections, and acceptors for many branches of many volumes
 * (disk_acceptor.h), in one event loop.
 *
 *     DATA/identity                     node id and incarnation of this disk (with a checksum)
 *     DATA/lock                         held by the running process
 *     DATA/volumes/UUID/BRANCH/         one acceptor each
 *     DATA/made/UUID.BRANCH             marks a branch that was created here, and so must exist
 *
 * Each turn of the loop reads all connections, writes the received journal, syncs each journal that
 * needs it once, and then sends the answers. So all messages of a turn share fsyncs.
 * Threads: run in one; stop from any, including signal handlers. */
#ifndef PFS_CONSENSUS_SAFEKEEPER_SAFEKEEPER_H
#define PFS_CONSENSUS_SAFEKEEPER_SAFEKEEPER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_safekeeper;

struct pfs_safekeeper_config { /* strings are borrowed for its lifetime */
    const char *data_dir;
    uint64_t id;        /* 0: use the id in DATA/identity, which must exist */
    const char *listen; /* "host:port"; port 0: any */
    /* All NULL: no TLS; then `listen` must be a loopback address, or insecure must be set. */
    const char *ca_file, *cert_file, *key_file;
    bool insecure;
    bool keep_all; /* the default: never drop journal, whatever the leader says */
    /* Maximum journal per volume, further appends are refused; 0: no limit. */
    uint64_t quota_bytes;
    uint64_t reserve_bytes; /* appends are refused while less disk space is free */
    const char *zone;       /* for reports (net/zones.h); NULL: none */
    const char *version;    /* of the program, for reports; NULL: none */
};

/* Open the data directory, and start listening. Errors: PFS_EINVAL; PFS_EBUSY another process uses
 * DATA, or the port is taken; PFS_EACCES, PFS_ECORRUPT, PFS_EIO. The message names the cause. */
int pfs_safekeeper_create(const struct pfs_safekeeper_config *config,
                          struct pfs_safekeeper **out) PFS_MUST_USE;
/* Returns the error of the last writes, if any; always frees sk. */
int pfs_safekeeper_destroy(struct pfs_safekeeper *sk);

/* The address on which the safekeeper listens, such as "127.0.0.1:5454", with the actual port. */
const char *pfs_safekeeper_address(const struct pfs_safekeeper *sk);

/* Run until stopped. Returns 0, or the error that ended it. */
int pfs_safekeeper_run(struct pfs_safekeeper *sk) PFS_MUST_USE;
/* Make run() return after everything received was synced and answered. Async-signal-safe. */
void pfs_safekeeper_stop(struct pfs_safekeeper *sk);

/* Reload the certificates, even if their files look the same. Async-signal-safe. */
void pfs_safekeeper_reload(struct pfs_safekeeper *sk);

/* pfs_safekeeper_runs() returns whether the event loop is running; pfs_safekeeper_healthy() also
 * requires that the disk works. Threads: any. */
bool pfs_safekeeper_runs(struct pfs_safekeeper *sk);
bool pfs_safekeeper_healthy(struct pfs_safekeeper *sk);

/* Why writers can't rely on this safekeeper, as a constant line of text; NULL if it is ready. While
 * it isn't ready, no other safekeeper should be stopped. Threads: any. */
const char *pfs_safekeeper_why_unready(struct pfs_safekeeper *sk);

/* Metrics of the last second for Prometheus. The caller frees the text; NULL: out of memory.
 * Threads: any. */
char *pfs_safekeeper_metrics(struct pfs_safekeeper *sk);

#endif
