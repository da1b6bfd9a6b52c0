/* One message of a logical replication stream, whichever output plugin has written it. */
#ifndef PFS_PG_LOGICAL_CHANGE_H
#define PFS_PG_LOGICAL_CHANGE_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

#define PFS_PG_COLUMNS_MAX 1600

enum pfs_pg_change_kind {
    PFS_PG_CHANGE_NONE, /* nothing that has to be applied */
    PFS_PG_CHANGE_BEGIN,
    PFS_PG_CHANGE_COMMIT,
    PFS_PG_CHANGE_INSERT,
    PFS_PG_CHANGE_UPDATE,
    PFS_PG_CHANGE_DELETE,
    PFS_PG_CHANGE_TRUNCATE,
    PFS_PG_CHANGE_MESSAGE, /* of pg_logical_emit_message(), in a transaction */
};

struct pfs_pg_tuple {
    bool exists;
    unsigned n;
    struct pfs_pg_datum {
        const char *column;
        const char *text;  /* NULL: SQL's NULL, which an old tuple may also leave out */
        bool is_unchanged; /* a large value that an UPDATE hasn't touched, and that isn't sent */
    } values[PFS_PG_COLUMNS_MAX];
};

/* A decoded message. Names and values are without quotes, and point into the message. Zero the
 * struct before its first use. */
struct pfs_pg_change {
    enum pfs_pg_change_kind kind;
    uint32_t xid;  /* of a BEGIN */
    char time[64]; /* of a COMMIT, in a format that Postgres can parse */
    struct pfs_pg_changed_table {
        const char *schema, *name;
    } * tables;
    size_t n_tables; /* only a TRUNCATE has more than one */
    bool restarts_identity;
    struct pfs_pg_tuple old, new;
    const char *prefix, *content; /* of a message */

    /* The table descriptions that pgoutput has sent; or NULL. The object isn't changed while it has
     * a second reference, so a caller can keep it to decode the next messages again. */
    json_t *relations;
};

/* Decode a message of test_decoding, or of pgoutput in its first version. Both overwrite the
 * message, which must be followed by a '\0'. Errors: PFS_ECORRUPT; PFS_ENOMEM. */
int pfs_pg_change_from_text(char *message, struct pfs_pg_change *c) PFS_MUST_USE;
int pfs_pg_change_from_pgoutput(char *message, size_t len_bytes,
                                struct pfs_pg_change *c) PFS_MUST_USE;
void pfs_pg_change_release(struct pfs_pg_change *c);

/* Whether a committed transaction is visible in a recent txid_current_snapshot(). */
bool pfs_pg_snapshot_sees(const char *snapshot, uint32_t xid);

#endif
