#include "pg/config/plain_settings.h"

#include <stdlib.h>
#include <string.h>

#include "pg/config/config_values.h"

#define DIGITS "0123456789"

/* Other bytes may have been replaced on their way through JSON. */
static bool as_text(struct pfs_path *value)
{
    const char *at = value->s;

    while (*at >= ' ' && *at <= '~' && *at != '\\')
        at++;
    return !*at;
}

static bool as_number(struct pfs_path *value)
{
    return *value->s && *value->s != '0' && !value->s[strspn(value->s, DIGITS)];
}

static bool as_switch(struct pfs_path *value)
{
    return strcmp(value->s, "on") == 0 || strcmp(value->s, "off") == 0;
}

/* Of 8 kB, like all that pagefs knows about Postgres' buffers. */
static bool as_pages(struct pfs_path *value)
{
    const size_t digits = strspn(value->s, DIGITS);
    const char *unit = value->s + digits;
    const unsigned long pages = !strcmp(unit, "MB") ? 128 : !strcmp(unit, "GB") ? 128 << 10 : 0;

    if (pages && digits <= 6 && *value->s != '0')
        *value = pfs_path("%llu", strtoull(value->s, NULL, 10) * pages);
    return as_number(value);
}

static const struct {
    const char *name;
    bool (*convert)(struct pfs_path *value); /* to what Postgres prints; false: not known */
    enum pfs_pg_plain unset;                 /* the result if no file has it */
    const char *otherwise;
} settings[] = {
    {"listen_addresses", as_text, PFS_PG_PLAIN_KNOWN, "localhost"},
    {"max_connections", as_number, PFS_PG_PLAIN_UNKNOWN, ""},
    {"max_locks_per_transaction", as_number, PFS_PG_PLAIN_UNKNOWN, ""},
    {"max_prepared_transactions", as_number, PFS_PG_PLAIN_UNKNOWN, ""},
    {"max_wal_senders", as_number, PFS_PG_PLAIN_UNKNOWN, ""},
    {"max_worker_processes", as_number, PFS_PG_PLAIN_UNKNOWN, ""},
    {"port", as_number, PFS_PG_PLAIN_UNKNOWN, ""}, /* PGPORT */
    {"shared_buffers", as_pages, PFS_PG_PLAIN_UNKNOWN, ""},
    {"shared_preload_libraries", as_text, PFS_PG_PLAIN_KNOWN, ""},
    {"unix_socket_directories", as_text, PFS_PG_PLAIN_BUILT_IN, ""},
    {"wal_log_hints", as_switch, PFS_PG_PLAIN_KNOWN, "off"},
};

enum pfs_pg_plain pfs_pg_plain_setting(const struct pfs_pg_cluster *c, const char *name,
                                       struct pfs_path *out)
{
    enum pfs_pg_plain result = PFS_PG_PLAIN_UNKNOWN;
    json_t *values;

    for (unsigned i = 0; *c->data && i < sizeof(settings) / sizeof(*settings); i++) {
        if (strcmp(name, settings[i].name) != 0 || pfs_pg_values_read_plain(c, &values))
            continue;
        *out = pfs_path("%s", pfs_pg_value(values, name, settings[i].otherwise));
        if (!pfs_pg_value(values, name, NULL))
            result = settings[i].unset;
        else if (settings[i].convert(out))
            result = PFS_PG_PLAIN_KNOWN;
        json_decref(values);
    }
    return result;
}
