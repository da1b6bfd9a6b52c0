/* The parts of a logical import. Every kind of dump becomes a stream of SQL, which is read twice:
 *
 *     dump_files.c    which files are loaded, and in which order
 *     dump_source.c   a file, a pipe, a directory or a server, as SQL
 *     dump_unpack.c   the dump within a package: a zip or tar file
 *     dump_survey.c   first pass: is it complete, and what does it need?
 *     dump_adapt.c    second pass: change or leave out what can't apply to this cluster,
 *     dump_load.c     and run the rest
 *     dump_rows.c     with rows and indexes as jobs for several sessions (dump_jobs.c)
 *     dump_psql.c     instead of those three: a script that only psql can run
 *     dump_vacuum.c   afterwards: analyze and freeze all tables
 *
 * import_dump.c makes the cluster for them, outside the volume if it can, and then copies it in. */
#ifndef PFS_PG_IMPORT_DUMP_H
#define PFS_PG_IMPORT_DUMP_H

#include "base/child.h"
#include "base/progress.h"
#include "pg/cluster/roles.h"
#include "pg/import/dump_script.h"
#include "pg/import/import.h"
#include "pg/scratch/load_directory.h"

#define PFS_DUMP_PORT       "5432" /* only a part of the private socket's name */
#define PFS_DUMP_HEAD_BYTES 512    /* enough to recognize a file */
#define PFS_DUMP_KEEP_GOING "; --keep-going loads the rest"

/* An empty database of a running server, and a superuser who can log in there. */
struct pfs_dump_target {
    const char *port, *role, *database;
};

/* One file of the import, or its server. */
struct pfs_dump_source {
    struct pfs_path path;       /* as it was given; "-": standard input; "": the server */
    int fd;                     /* the dump's file or directory; -1: dump the server of im->conn */
    uint64_t size_bytes;        /* of a file, or 0 */
    const char *format;         /* pg_restore's option for an archive, or NULL */
    const char *const *decoder; /* the program that prints a plain dump, or NULL */
    struct pfs_pg_cluster reader; /* its owner runs `decoder` */
    struct pfs_path unpacked;     /* the temporary directory of a package; or "" */

    /* Where the files that a script refers to may be: the current directory, and the script's
     * directory. */
    int cwd_fd, dir_fd;
    struct pfs_path file; /* the script's path relative to `cwd_fd`; "" if it has none */
    bool uses_cwd;

    /* Results of the survey. */
    struct pfs_path database; /* in which it begins: the one in which the previous file has ended */
    bool joins_database;      /* an archive is loaded into that database, and not into its own */
    bool needs_psql;          /* it has psql commands that pg_dump doesn't write */
};

struct pfs_dump {
    struct pfs_pg_import *im;
    const struct pfs_dump_target *target; /* NULL: the dump is loaded into a new cluster */

    struct pfs_dump_source *sources;
    size_t n_sources;
    struct pfs_dump_source *source; /* the current one, on which the functions below work */

    /* Results of the survey. The JSON objects are keyed by name. */
    json_t *roles;      /* roles to create; the value is true for a superuser */
    json_t *extensions; /* the value is the name of the extension's database */
    json_t *schemas;
    uint64_t n_relations;
    uint64_t least_bytes;   /* the size of the sources, which the cluster will probably exceed */
    bool is_all_by_pg_dump; /* as far as their comments tell */
    /* The dump's encoding, if it is valid for a database and isn't UTF8; otherwise "". */
    char encoding[PFS_DUMP_ENCODING_SIZE];
    atomic_bool keeps_encoding; /* the new cluster has that encoding, and not UTF8 */

    /* The load. */
    struct pfs_load_directory *outside; /* where the cluster is; NULL: on the mount */
    struct pfs_pg_role superuser;       /* the one that initdb has made */
    atomic_bool starts_over;  /* the load has failed, and is to be retried in another way */
    struct pfs_path replaced; /* the database name in the dump that the target replaces; or "" */
    bool has_created, has_told_tablespaces;
    struct pfs_progress progress;
};

/* Load the dump of one database, im->backup, into the target. The target is in the cluster
 * im->from, which is also im->transfer.to, and has its socket in im->private_dir. An error leaves
 * it half loaded. */
int pfs_dump_into(struct pfs_pg_import *im, const struct pfs_dump_target *target) PFS_MUST_USE;

/* Whether a path names a dump or a directory of scripts, rather than a cluster. */
bool pfs_dump_is_at(const char *path);
/* Whether a file's name ends as that of a dump or a script does. */
bool pfs_dump_has_name_of_dump(const char *name);
/* Fill in d->sources, which the caller frees. Errors: PFS_EINVAL a directory's scripts have no
 * order. */
int pfs_dump_list_sources(struct pfs_dump *d) PFS_MUST_USE;

/* Open the current source. Call pfs_dump_close() even after an error. */
int pfs_dump_open(struct pfs_dump *d) PFS_MUST_USE;
void pfs_dump_close(struct pfs_dump *d);
/* Run a program as the cluster's owner, with the output of the decoder as its input. */
int pfs_dump_feed(const struct pfs_dump *d, struct pfs_child *program) PFS_MUST_USE;
/* Call `each` for every statement. With `is_survey`, statements that load data may be missing. */
int pfs_dump_read(const struct pfs_dump *d, bool is_survey,
                  int (*each)(void *ctx, struct pfs_dump_script *s), void *ctx) PFS_MUST_USE;

/* pg_restore's format option for a file whose first PFS_DUMP_HEAD_BYTES are `head`; NULL if the
 * file isn't an archive. */
const char *pfs_dump_format_of(const char *head);
/* Return the directory for temporary files, and the directory that contains `path`. */
const char *pfs_dump_temp_dir(void);
struct pfs_path pfs_dump_parent(const char *path);

/* Unpack the open package into a new directory. *file is the dump's path from there.
 * Errors: PFS_EINVAL it has no dump, or several; PFS_EIO; PFS_ENOENT there is no bsdtar. */
int pfs_dump_unpack(struct pfs_dump *d, struct pfs_path *dir, struct pfs_path *file) PFS_MUST_USE;
void pfs_dump_remove_unpacked(const struct pfs_dump *d);

/* The file that a command of psql reads. */
struct pfs_dump_named {
    struct pfs_path path; /* "" if there is none */
    bool is_script;       /* otherwise it has rows */
    bool is_beside;       /* its path is relative to the script that names it */
};
struct pfs_dump_named pfs_dump_named_by(const struct pfs_dump_script *s);
/* Open the named file and its directory as psql will. If the file doesn't exist, both descriptors
 * are -1. That isn't an error, since the script may create the file, or skip the command. Errors:
 * PFS_EACCES. */
int pfs_dump_open_named(struct pfs_dump *d, int script_dir_fd, const struct pfs_dump_named *named,
                        int *fd, int *dir_fd) PFS_MUST_USE;

/* Run the first pass over all sources. After an error, the current one is its cause, or NULL.
 * Errors: PFS_EINVAL the dump is incomplete; PFS_ENOENT this machine lacks something that it
 * needs. */
int pfs_dump_survey(struct pfs_dump *d) PFS_MUST_USE;

/* Adapt the current statement to this cluster. Returns 1 if it is to be run, or 0 to skip it. */
int pfs_dump_adapt(struct pfs_dump *d, struct pfs_dump_script *s) PFS_MUST_USE;
/* In the current statement, replace the locales that this machine lacks. Errors: PFS_ENOENT no
 * replacement was given. */
int pfs_dump_adapt_locales(const struct pfs_dump *d, struct pfs_dump_script *s) PFS_MUST_USE;
/* Whether the current statement is about a schema or an extension that the user has excluded. */
bool pfs_dump_is_excluded(const struct pfs_dump *d, const struct pfs_dump_script *s);
/* The name of the object that the current statement creates, if it is of this kind; otherwise
 * "". */
struct pfs_path pfs_dump_created(const struct pfs_dump_script *s, const char *kind);
/* Whether `encoding` is one of the names of UTF-8, or is empty. */
bool pfs_dump_is_utf8(const char *encoding);
/* The database that the current statement connects to, or "". */
struct pfs_path pfs_dump_connects_to(const struct pfs_dump_script *s);

/* These need the new cluster's server to be running. pfs_dump_connect() opens a session as its
 * superuser. The other two load the current source, directly or through psql. */
int pfs_dump_connect(const struct pfs_dump *d, const char *database,
                     struct pfs_pg_session **out) PFS_MUST_USE;
int pfs_dump_load(struct pfs_dump *d) PFS_MUST_USE;
int pfs_dump_load_with_psql(struct pfs_dump *d) PFS_MUST_USE;
/* Analyze and freeze all tables of all databases. Other sessions are terminated. */
int pfs_dump_vacuum(const struct pfs_dump *d) PFS_MUST_USE;
/* Create a role, unless it exists. */
int pfs_dump_provide_role(struct pfs_pg_session *s, const char *name,
                          bool is_superuser) PFS_MUST_USE;

#endif
