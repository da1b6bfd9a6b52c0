/* The SQLSTATEs by which pagefs tells one failure from another, named as in "PostgreSQL Error
 * Codes" in Postgres' manual. */
#ifndef PFS_PG_SQL_SQL_STATES_H
#define PFS_PG_SQL_SQL_STATES_H

#include <string.h>

#include "base/child.h"
#include "pg/sql/sql.h"

#define PFS_SQL_PROTOCOL_VIOLATION      "08P01"
#define PFS_SQL_FEATURE_NOT_SUPPORTED   "0A000"
#define PFS_SQL_DIVISION_BY_ZERO        "22012"
#define PFS_SQL_INVALID_PARAMETER_VALUE "22023"
#define PFS_SQL_INVALID_BINARY          "22P03" /* invalid_binary_representation */
#define PFS_SQL_INVALID_AUTHORIZATION   "28000"
#define PFS_SQL_INVALID_PASSWORD        "28P01"
#define PFS_SQL_INSUFFICIENT_PRIVILEGE  "42501"
#define PFS_SQL_UNDEFINED_TABLE         "42P01"
#define PFS_SQL_OBJECT_IN_USE           "55006"
#define PFS_SQL_LOCK_NOT_AVAILABLE      "55P03"
#define PFS_SQL_UNDEFINED_FILE          "58P01"
#define PFS_SQL_INTERNAL_ERROR          "XX000"
#define PFS_SQL_DATA_CORRUPTED          "XX001"
#define PFS_SQL_INDEX_CORRUPTED         "XX002"

/* Classes, which are the first two characters of a state. */
#define PFS_SQL_CONNECTION_EXCEPTION   "08"
#define PFS_SQL_INSUFFICIENT_RESOURCES "53"
#define PFS_SQL_OPERATOR_INTERVENTION  "57"
#define PFS_SQL_SYSTEM_ERROR           "58"

/* Whether the last statement, whose result is `err`, has failed with one of these states or
 * classes. */
#define PFS_PG_FAILED_WITH(session, err, ...)                                                      \
    ((err) == PFS_EIO && pfs_pg_sql_state_is_among(session, PFS_ARGS(__VA_ARGS__)))

static inline bool pfs_pg_sql_state_is_among(const struct pfs_pg_session *s,
                                             const char *const *states)
{
    while (*states && strncmp(pfs_pg_sql_state(s), *states, strlen(*states)) != 0)
        states++;
    return *states != NULL;
}

#endif
