/* The state of one run of a backup's expiry (expiry.h). Private to expiry.c, which removes
 * generations (earlier states, generations.h), and expiry_sweep.c, which removes the objects that
 * are then unreferenced. */
#ifndef PFS_BACKUP_EXPIRY_IMPL_H
#define PFS_BACKUP_EXPIRY_IMPL_H

#include "fs/backup/expiry.h"

/* A *survey*: the contents of the store at one time. A zeroed struct may safely be released. */
struct expiry_survey {
    struct pfs_root root;
    char etag[PFS_OBJ_ETAG_MAX]; /* "": there is no root that can be read */
    json_t *current;       /* its keys name the objects of the root; NULL: not all are known */
    uint64_t retention_ns; /* the volume's, as the default for keep_ns */
    bool keeps_journal;
    struct pfs_object_list objects;
    struct pfs_generations all;
    uint64_t oldest_read; /* the sequence of the oldest root that has a reader */
    /* A reader has a lease on a generation whose metadata (bundle) was removed. */
    bool has_reader_of_gone;
};

struct expiry_run {
    struct pfs_objstore *store;
    const struct pfs_expiry *how;
    uint64_t now_ns; /* for leases */
    struct expiry_survey seen;
    bool resumes;    /* an earlier expiry has left its work undone */
    json_t *report;  /* borrowed */
    json_t *expired; /* the report's array of removed generations */
    /* Maps the name of each object of a removed generation to that generation's element of
     * `expired`. */
    json_t *named;
    struct pfs_path lost; /* a removed object that a clone has needed again meanwhile; or "" */
};

/* Survey the store again, into x->seen. Generations in x->expired are ignored. */
int pfs_expiry_survey(struct expiry_run *x) PFS_MUST_USE;
/* Remove objects, unless it is a dry run. */
int pfs_expiry_remove(struct expiry_run *x, const char *const *names, unsigned n) PFS_MUST_USE;
/* Add a sentence to the report. */
void pfs_expiry_notice(struct expiry_run *x, const char *text);

/* Remove what nothing needs, according to the survey. Errors: PFS_ECHANGED the survey is
 * outdated. */
int pfs_expiry_sweep(struct expiry_run *x) PFS_MUST_USE;

#endif
