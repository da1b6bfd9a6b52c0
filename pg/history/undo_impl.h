/* What the files of undo.h share. */
#ifndef PFS_PG_HISTORY_UNDO_IMPL_H
#define PFS_PG_HISTORY_UNDO_IMPL_H

#include "pg/history/side.h"
#include "pg/history/undo.h"

/* A result of undo_survey.sql, which explains the kinds. Texts are in the database's encoding. */
struct pfs_undo_step {
    char *kind, *words, *pages;
    uint32_t oid;
};

struct pfs_undo_job {
    const struct pfs_pg_undo *u;
    json_t *result;
    json_t *transaction; /* the reply to pg.transaction */
    struct pfs_pg_side sides[2];
    struct pfs_pg_session *live; /* with the branch's server; NULL if the script is printed */
    char encoding[32];
    size_t n_steps;
    struct pfs_undo_step *steps;
    char *definitions; /* from pg_dump; NULL if nothing was dropped */
};

/* Connect to both sides, and fill in the encoding, the steps and the definitions.
 * Errors: PFS_ENOTSUP, with all reasons. */
int pfs_undo_survey(struct pfs_undo_job *job) PFS_MUST_USE;
/* The first step of a kind behind `after`, which may be NULL; or NULL. */
const struct pfs_undo_step *pfs_undo_step(const struct pfs_undo_job *job, const char *kind,
                                          const struct pfs_undo_step *after);

/* Print the script, or run all of it but its COMMIT. */
int pfs_undo_script(struct pfs_undo_job *job) PFS_MUST_USE;

#endif
