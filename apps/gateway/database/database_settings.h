/* The options that an API caller (a token) may choose for a database's server: a few of Postgres'
 * settings, which only size the server's resources, and whether it is read-only. All are kept as
 * numbers, so no text of a caller reaches the server's command line. These functions are pure. */
#ifndef PFS_APPS_GATEWAY_DATABASE_DATABASE_SETTINGS_H
#define PFS_APPS_GATEWAY_DATABASE_DATABASE_SETTINGS_H

#include "base/err.h"
#include "base/json.h"

#define PFS_DB_SETTINGS 8

struct pfs_pg_settings;

/* In a zeroed struct, no option is set. */
struct pfs_db_settings {
    struct pfs_db_setting {
        bool is_set;
        uint64_t value; /* a count, or bytes */
    } of[PFS_DB_SETTINGS];
    bool read_only;
};

/* The most that a token may ask for. */
struct pfs_db_limits {
    uint64_t of[PFS_DB_SETTINGS];
};

/* Compute the limits for a machine with this much memory. given: the operator's "NAME=VALUE", up to
 * a NULL; or NULL. Errors: PFS_EINVAL. */
int pfs_db_limits_parse(const char *const *given, uint64_t memory_bytes,
                        struct pfs_db_limits *out) PFS_MUST_USE;

/* Update *s from the fields "settings" and "read_only" of a request or a stored record. Settings
 * that aren't named stay unchanged, and null or "default" unsets a setting. limits may be NULL.
 * Errors: PFS_EINVAL; PFS_EACCES a value is above its limit. *s is then unchanged. */
int pfs_db_settings_read(const json_t *from, const struct pfs_db_limits *limits,
                         struct pfs_db_settings *s) PFS_MUST_USE;
/* Set the fields "settings" and "read_only" of `to`. False: out of memory. */
bool pfs_db_settings_write(const struct pfs_db_settings *s, json_t *to);

/* The name of the Postgres setting at index i of the `of` arrays. */
const char *pfs_db_setting_name(int i);
bool pfs_db_settings_equal(const struct pfs_db_settings *a, const struct pfs_db_settings *b);
/* Return the settings capped at the limits, which the operator may have lowered since the settings
 * were chosen. */
struct pfs_db_settings pfs_db_settings_within(const struct pfs_db_settings *s,
                                              const struct pfs_db_limits *limits);
/* Add the settings to a server's command line. `read_only` needs further steps: see
 * database_read_only.c. */
int pfs_db_settings_add(const struct pfs_db_settings *s, struct pfs_pg_settings *line) PFS_MUST_USE;

#endif
