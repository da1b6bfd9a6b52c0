/* The parts of a logical import. Every kind of dump becomes a stream of SQL, which is read twice:
 *
 *     dump_source.c   a file, a pipe, a directory or a server, as SQL
 *     dump_survey.c   first pass: is it complete, and what does it need?
 *     dump_adapt.c    second pass: change or leave out what can't apply to this cluster,
 *     dump_load.c     and run the rest
 *     dump_vacuum.c   afterwards: analyze and freeze all tables */
#ifndef PFS_PG_IMPORT_DUMP_H
#define PFS_PG_IMPORT_DUMP_H

#include "base/progress.h"
#include "pg/import/dump_script.h"
#include "pg/import/import.h"

#define PFS_DUMP_PORT "5432" /* only a part of the private socket's name */

struct pfs_dump {
    const struct pfs_pg_import *im;

    /* The source. */
    int fd;                       /* a file or a directory; -1: im->conn */
    uint64_t size_bytes;          /* of a file, or 0 */
    const char *format;           /* pg_restore's option for an archive, or NULL */
    const char *const *decoder;   /* the program that prints a plain dump, or NULL */
    struct pfs_pg_cluster reader; /* who runs that program */

    /* The survey. The keys of these objects are names. */
    json_t *roles;      /* to be created; true if one must be a superuser */
    json_t *extensions; /* with the name of their database */
    json_t *schemas;
    uint64_t n_relations;
    bool needs_psql; /* it has commands of psql that pg_dump doesn't write */

    /* The load. */
    bool has_created, has_told_tablespaces;
    struct pfs_progress progress;
};

/* Open im->backup, or use im->conn. The caller closes d->fd in any case. */
int pfs_dump_open(struct pfs_dump *d) PFS_MUST_USE;
/* Call `each` for every statement. With `is_survey`, those for data may be missing. */
int pfs_dump_read(const struct pfs_dump *d, bool is_survey,
                  int (*each)(void *ctx, struct pfs_dump_script *s), void *ctx) PFS_MUST_USE;

/* Errors: PFS_EINVAL it is incomplete; PFS_ENOENT this machine lacks something. */
int pfs_dump_survey(struct pfs_dump *d) PFS_MUST_USE;

/* Change a statement to fit. Returns 1 if it is to be run, or 0. */
int pfs_dump_adapt(struct pfs_dump *d, struct pfs_dump_script *s) PFS_MUST_USE;
/* Replace the locales in it that this machine lacks. Errors: PFS_ENOENT no other was given. */
int pfs_dump_adapt_locales(const struct pfs_dump *d, struct pfs_dump_script *s) PFS_MUST_USE;
/* Whether it is about a schema or an extension that the user has excluded. */
bool pfs_dump_is_excluded(const struct pfs_dump *d, const struct pfs_dump_script *s);
/* The name of what it creates, if that is of this kind; otherwise "". */
struct pfs_path pfs_dump_created(const struct pfs_dump_script *s, const char *kind);
/* The database that it connects to, or "". */
struct pfs_path pfs_dump_connects_to(const struct pfs_dump_script *s);

/* While the new cluster's server runs: open a session as its superuser; load the dump. */
int pfs_dump_connect(const struct pfs_dump *d, const char *database,
                     struct pfs_pg_session **out) PFS_MUST_USE;
int pfs_dump_load(struct pfs_dump *d) PFS_MUST_USE;
/* Analyze and freeze all tables of all databases. Other sessions are ended. */
int pfs_dump_vacuum(const struct pfs_dump *d) PFS_MUST_USE;
/* Create a role, unless it exists. */
int pfs_dump_provide_role(struct pfs_pg_session *s, const char *name,
                          bool is_superuser) PFS_MUST_USE;

#endif
