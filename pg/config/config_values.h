/* What a cluster's configuration sets, and where. This reads the files as Postgres does, so it
 * needs no server, and it can distinguish an explicitly set value from a default. */
#ifndef PFS_PG_CONFIG_CONFIG_VALUES_H
#define PFS_PG_CONFIG_CONFIG_VALUES_H

#include "pg/cluster/cluster.h"
#include "pg/cluster/server_settings.h"

#define PFS_PG_COMMAND_LINE "the command line"

/* Read c->config with what it includes, then postgresql.auto.conf, then `line`, the settings of a
 * command line, which may be NULL. Ownership: the caller releases *out, which is NULL after an
 * error. Errors: those of pfs_pg_config_read(); PFS_EINVAL includes are nested too deeply. */
int pfs_pg_values_read(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *line,
                       json_t **out) PFS_MUST_USE;
/* Like pfs_pg_values_read(), but read only the files, and fail unless the server is certain to read
 * the same values. Additional errors: PFS_EINVAL a line has escapes or a mistake, or a path may
 * resolve differently for the server. */
int pfs_pg_values_read_plain(const struct pfs_pg_cluster *c, json_t **out) PFS_MUST_USE;
/* Return only the values set by a command line. Ownership: the caller releases the result. */
json_t *pfs_pg_values_of_line(const struct pfs_pg_settings *line) PFS_MUST_USE;
/* Return only the values set by the last start's command line, from postmaster.opts.
 * Ownership: the caller releases the result. */
json_t *pfs_pg_values_of_last_start(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* A setting's value, or `otherwise` if nothing sets it. */
const char *pfs_pg_value(const json_t *values, const char *name, const char *otherwise);
/* Where a setting is set: "FILE:LINE", PFS_PG_COMMAND_LINE, or "". */
const char *pfs_pg_value_source(const json_t *values, const char *name);
/* Whether a setting's value comes from postgresql.auto.conf, as after ALTER SYSTEM. */
bool pfs_pg_value_is_altered(const json_t *values, const char *name);
/* Whether a value is one of the ways to write "off". */
bool pfs_pg_value_is_off(const char *value);

/* Edit postgresql.auto.conf as ALTER SYSTEM does, in one durable step, while no server runs: remove
 * the lines that set `name` to `old` (NULL: to anything), and add one for `value` unless that is
 * NULL. */
int pfs_pg_values_change(const struct pfs_pg_cluster *c, const char *name, const char *old,
                         const char *value) PFS_MUST_USE;

#endif
