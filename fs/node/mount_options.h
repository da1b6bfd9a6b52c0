/* The options of a mount: parses and checks the words after `-o`. */
#ifndef PFS_NODE_MOUNT_OPTIONS_H
#define PFS_NODE_MOUNT_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/err.h"
#include "consensus/members.h"
#include "fs/tree/tree.h"

enum pfs_cache_mode {
    PFS_CACHE_KERNEL, /* the kernel caches file data */
    PFS_CACHE_DIRECT, /* every read and write becomes a request */
};

enum pfs_allow {
    PFS_ALLOW_DEFAULT, /* everybody if root mounts, otherwise the owner */
    PFS_ALLOW_OWNER,
    PFS_ALLOW_ROOT, /* the owner and root */
    PFS_ALLOW_OTHER,
};

#define PFS_MOUNT_THREADS_DEFAULT 64
#define PFS_MOUNT_THREADS_MAX     1024
#define PFS_MOUNT_SPIN_DEFAULT    50
#define PFS_MOUNT_IDLE_DEFAULT    600
#define PFS_MOUNT_ARCHIVE_NS      (7 * 86400 * PFS_NS_PER_S)

struct pfs_mount_options {
    char *volume;     /* absolute path; set by the caller, owned */
    char *mountpoint; /* like `volume`, or /dev/fd/N; NULL: the node isn't a mount */
    /* The branch to mount; NULL: the whole volume, unless one of the next three fields is set. */
    char *branch;
    char *snapshot, *lsn, *time; /* at most one: the state to mount, read-only */
    /* Addresses in the form read by pfs_mount_options_address(); NULL: use the volume's current
     * safekeepers. */
    char *safekeepers;
    char *pageservers;     /* all pageservers of a prefix, in the same form (node_table.h) */
    unsigned readers;      /* how many pageservers answer a volume's reads; 0: the default */
    char *zone;            /* of this machine (net/zones.h); NULL: none */
    char *ca, *cert, *key; /* PEM files for TLS: all or none */
    char *volume_uuid;     /* selects one of the safekeepers' volumes; NULL: their only one */
    bool insecure;         /* no TLS, even to other machines */
    bool takeover;         /* take the volume over from another writer */
    bool offline;          /* continue if the object store doesn't answer */
    bool cold;             /* volume in object storage: prefetch nothing */
    bool no_disk_cache;    /* served volume: keep no pages on this machine's disk */
    /* The name by which the safekeepers know this mount; and the names, joined by '+', of the only
     * writers that it takes over from. */
    char *writer, *takeover_from;
    /* For a volume in object storage: its URL and the options of the object store, NULL: those
     * recorded in the volume's directory (fs/layout/home.h); and the directory that caches fetched
     * data. */
    char *home, *home_options, *cache_dir;
    char *local;                /* this machine's directory for the volume; NULL: the default */
    size_t cache_bytes;         /* 0: default */
    unsigned upload_interval_s; /* how often journal is uploaded; 0: default */
    /* Writers wait while older data isn't uploaded. 0: fsync waits for its own data instead, */
    unsigned max_upload_lag_s;
    bool never_waits;        /* unless max_upload_lag is `never` */
    bool accepts_loss;       /* ignore=loss: a takeover may lose commits */
    bool ignores_move;       /* ignore=moved: write to the source of a move */
    bool leaves_safekeepers; /* safekeepers=none, which leaves the field `safekeepers` NULL */
    bool netdev;             /* wait indefinitely for an unavailable store or pageservers */
    /* Archive a branch after it was unused for so long: it stays in object storage only; 0:
     * never. */
    uint64_t archive_ns;
    uint64_t verify_ns;  /* interval between verifications of all objects; 0: never */
    size_t verify_bytes; /* bytes per second that verification reads; 0: default */
    /* "pagefs://...": pageservers have the volume's files, and this mount reads them there
     * (fs/serve/served_volume.h); set by the caller, owned. */
    char *served;
    /* Connections to each pageserver: pageserver_pool.h. */
    unsigned pool_min, pool_max, pool_idle_s;
    char *listen;   /* "host:port": serve pages there to mounts on other machines */
    char *metrics;  /* "host:port": serve metrics there */
    bool standby;   /* a pageserver waits until the volume has no other writer */
    char *log_file; /* NULL: syslog, or stderr in the foreground */
    bool readonly;
    bool isolate; /* nothing but the mounted branch or state can be reached */
    /* Only processes that the mount can inspect in /proc may write (whole_write.h). */
    bool refuse_unseen;
    bool supervise; /* a supervisor holds the connection (supervisor.h) */
    bool resumes;   /* this process continues the mount of an earlier one (resume.h) */
    bool no_xattr; /* refuse extended attributes and ACLs, so that the kernel never asks for them */
    enum pfs_cache_mode cache;
    enum pfs_atime atime;
    enum pfs_allow allow;
    unsigned threads; /* maximum number of threads that answer requests */
    /* How long an idle thread polls for a request before it sleeps; 0: not at all. */
    unsigned spin_us;
    bool no_awake;        /* let idle CPUs halt (cpu_latency.h) */
    bool no_priority;     /* never raise the priority of request threads (base/priority.h) */
    bool no_uring;        /* use /dev/fuse even if the kernel offers io_uring (uring.h) */
    bool no_scratch;      /* journal temporary files like all others (fs/tree/scratch.h) */
    size_t scratch_bytes; /* limit on the space of scratch files; 0: only the disk limits it */
    bool no_redo_ahead;   /* never run Postgres in the background (fs/postgres/redo/redo_ahead.h) */
    size_t redo_cache_bytes;    /* for fs/postgres/redo/page_versions.h; 0: default */
    unsigned idle_s;            /* close a branch or view after it was unused for so long */
    size_t memtable_bytes;      /* 0: the store's default; also for the next two */
    size_t block_cache_bytes;   /* decompressed layer blocks */
    size_t flush_journal_bytes; /* how much journal is collected before it is written to a layer */
    /* "nodev,noexec": options for mount(2), in the order given; no NUL. */
    struct pfs_buf kernel;
};

/* init sets the defaults; release frees the strings. */
void pfs_mount_options_init(struct pfs_mount_options *opt);
void pfs_mount_options_release(struct pfs_mount_options *opt);

/* Parse one -o argument: names and name=value, separated by commas. A backslash or double quotes
 * protect a comma or blank in a value. Later options override earlier ones. sloppy: ignore unknown
 * options. Errors: PFS_EINVAL, the message names the option; PFS_ENOMEM. */
int pfs_mount_options_add(struct pfs_mount_options *opt, const char *list,
                          bool sloppy) PFS_MUST_USE;

/* Check, after all options were added, that they can be combined. A mount of a point of history is
 * always read-only. The environment may name the zone. Errors: PFS_EINVAL; PFS_ENOMEM. */
int pfs_mount_options_check(struct pfs_mount_options *opt) PFS_MUST_USE;
/* Like pfs_mount_options_check(), for the options of a pageserver. */
int pfs_mount_options_check_pageserver(struct pfs_mount_options *opt) PFS_MUST_USE;

/* Read the next safekeeper address from *next. Returns 1, 0 at the end, or -1 if the address is
 * empty or too long. Addresses are separated by '+', ',', ';' or blanks. */
int pfs_mount_options_address(const char **next, char address[PFS_ADDRESS_MAX]);
/* Fill in *out with the addresses in the option `safekeepers`. The members' identities (`node`)
 * aren't known yet. */
struct pfs_members;
void pfs_mount_options_safekeepers(const struct pfs_mount_options *opt, struct pfs_members *out);

/* The state to mount, in the form that pfs_point_resolve() takes: a snapshot, or a branch with an
 * LSN or time (without a branch: the default branch). Ownership: the caller frees *out. NULL: no
 * state was given. */
int pfs_mount_options_point(const struct pfs_mount_options *opt, char **out) PFS_MUST_USE;

/* Write all options as a list for -o, for people to read; NUL-terminated, truncated if size is too
 * small. */
void pfs_mount_options_print(const struct pfs_mount_options *opt, char *buf, size_t size);

/* The mount's source as the system shows it: the volume's directory or URL, as the user gave it. */
const char *pfs_mount_options_source(const struct pfs_mount_options *opt);

/* The -o argument for libfuse: who may use the mount, what the kernel checks, and the source's
 * name. Ownership: the caller frees *out. */
int pfs_mount_options_for_fuse(const struct pfs_mount_options *opt, bool is_root,
                               char **out) PFS_MUST_USE;

#endif
