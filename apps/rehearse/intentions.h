/* What a migration says that it means to do: the names that it drops, and the hazards that it
 * acknowledges. Both are read from its statements before their literals are hidden.
 *
 *     ALTER TABLE users DROP CONSTRAINT users_phone_key
 *     SET pagefs.allow = 'data-loss users.phone, users.fax: moved to contacts in May'
 *
 * Every Postgres accepts that SET and ignores it, and every tool can send it. A comment wouldn't
 * do, since many tools remove comments. Threads: one at a time. */
#ifndef PFS_APPS_REHEARSE_INTENTIONS_H
#define PFS_APPS_REHEARSE_INTENTIONS_H

#include "apps/rehearse/memory_pool.h"
#include "apps/rehearse/name_map.h"

struct pfs_acknowledgement {
    struct pfs_acknowledgement *next;
    const char *rule, *object, *reason; /* each may be "" */
};

/* Initially zeroed. The owner releases `dropped_names`. */
struct pfs_intentions {
    struct pfs_acknowledgement *acknowledgements;
    unsigned n_drops; /* the number of statements that contain DROP */
    /* All names in those statements, as keys "NUMBER NAME"; NUMBER identifies the statement. */
    struct pfs_name_map dropped_names;
};

/* Add one statement's dropped names and acknowledgements to *in. Acknowledgements are allocated
 * from `pool`, which also records any allocation failure. escapes: standard_conforming_strings is
 * off. */
void pfs_intentions_read(struct pfs_intentions *in, struct pfs_memory_pool *pool, const char *sql,
                         bool escapes);

/* Whether a single statement contains DROP, `name`, and also `table` unless that is "". */
bool pfs_intentions_drop(const struct pfs_intentions *in, const char *name, const char *table);
/* Whether the acknowledgement applies to this rule and object. It may omit the schema public. */
bool pfs_acknowledgement_covers(const struct pfs_acknowledgement *a, const char *rule,
                                const char *object);

#endif
