#include "apps/gateway/database/database_settings.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/bytes.h"
#include "pg/process/server.h"

#define KB (UINT64_C(1) << 10)
#define MB (UINT64_C(1) << 20)
#define GB (UINT64_C(1) << 30)

/* A size's default limit is a part of the machine's memory, and a count's is a number. */
static const struct setting_row {
    const char *name;
    uint64_t least;
    unsigned memory_divisor; /* 0: it is a count */
    uint64_t count_limit;
} rows[PFS_DB_SETTINGS] = {
    {"shared_buffers", 16 * MB, .memory_divisor = 8},
    {"work_mem", 64 * KB, .memory_divisor = 16},
    {"maintenance_work_mem", MB, .memory_divisor = 8},
    {"temp_buffers", MB, .memory_divisor = 16},
    {"effective_cache_size", MB, .memory_divisor = 1},
    {"max_connections", 10, .count_limit = 500},
    {"max_locks_per_transaction", 10, .count_limit = 1024},
    {"max_parallel_workers_per_gather", 0, .count_limit = 8},
};

/* --- one value -------------------------------------------------------------------------------- */

/* Returns its index, or PFS_EINVAL. */
static int find_row(const char *name)
{
    struct pfs_path known = {""};

    for (int i = 0; i < PFS_DB_SETTINGS; i++) {
        if (strcasecmp(rows[i].name, name) == 0)
            return i;
        known = pfs_path("%s%s%s", known.s, i ? ", " : "", rows[i].name);
    }
    (void)pfs_fail(PFS_EINVAL, "'%.64s' isn't among a database's settings, which are %s", name,
                   known.s);
    return PFS_EINVAL;
}

const char *pfs_db_setting_name(int i)
{
    return rows[i].name;
}

/* As Postgres shows it. */
static struct pfs_path print_value(const struct setting_row *row, uint64_t value)
{
    if (!row->memory_divisor || !value)
        return pfs_path("%" PRIu64, value);
    if (value % GB == 0)
        return pfs_path("%" PRIu64 "GB", value / GB);
    if (value % MB == 0)
        return pfs_path("%" PRIu64 "MB", value / MB);
    return pfs_path("%" PRIu64 "kB", value / KB);
}

static int parse_value(const struct setting_row *row, const char *text, uint64_t *out)
{
    const bool is_number = *text && !text[strspn(text, "0123456789")];

    *out = strtoull(text, NULL, 10);
    if (!row->memory_divisor)
        return is_number ? 0 : pfs_fail(PFS_EINVAL, "%s must be a whole number", row->name);
    if (is_number && *out == 0)
        return 0;
    /* Postgres would take a bare number for pages or kilobytes, and pagefs for bytes. */
    if (is_number || pfs_size_parse(text, 0, out))
        return pfs_fail(PFS_EINVAL, "%s must be a size with a unit, such as 256MB", row->name);
    *out -= *out % KB;
    return 0;
}

static int read_value(const struct setting_row *row, const json_t *given, uint64_t limit,
                      struct pfs_db_setting *out)
{
    const struct pfs_path number = pfs_path("%lld", (long long)json_integer_value(given));
    const char *text = json_is_integer(given) ? number.s : json_string_value(given);

    *out = (struct pfs_db_setting){0};
    if (json_is_null(given) || (text && strcasecmp(text, "default") == 0))
        return 0;
    if (parse_value(row, text ? text : "", &out->value))
        return PFS_EINVAL;
    if (out->value < row->least)
        return pfs_fail(PFS_EINVAL, "%s must be at least %s", row->name,
                        print_value(row, row->least).s);
    if (out->value > limit)
        return pfs_fail(PFS_EACCES,
                        "this gateway allows %s up to %s: ask for less, or have its operator "
                        "give it --limit %s=%s",
                        row->name, print_value(row, limit).s, row->name,
                        print_value(row, out->value).s);
    out->is_set = true;
    return 0;
}

/* --- all of them ------------------------------------------------------------------------------ */

int pfs_db_limits_parse(const char *const *given, uint64_t memory_bytes, struct pfs_db_limits *out)
{
    for (int i = 0; i < PFS_DB_SETTINGS; i++)
        out->of[i] = rows[i].memory_divisor ? memory_bytes / rows[i].memory_divisor / MB * MB
                                            : rows[i].count_limit;
    for (; given && *given; given++) {
        const char *equals = strchr(*given, '=');
        int i;

        if (!equals)
            return pfs_fail(PFS_EINVAL, "'%s' isn't NAME=VALUE", *given);
        i = find_row(pfs_path("%.*s", (int)(equals - *given), *given).s);
        if (i < 0 || parse_value(&rows[i], equals + 1, &out->of[i]))
            return PFS_EINVAL;
    }
    return 0;
}

int pfs_db_settings_read(const json_t *from, const struct pfs_db_limits *limits,
                         struct pfs_db_settings *s)
{
    json_t *given = json_object_get(from, "settings"), *value;
    struct pfs_db_settings next = *s;
    const char *name;

    if (given && !json_is_null(given) && !json_is_object(given))
        return pfs_fail(PFS_EINVAL, "'settings' must be an object with names and values");
    json_object_foreach(given, name, value) {
        const int i = find_row(name);
        int err;

        if (i < 0)
            return i;
        if ((err = read_value(&rows[i], value, limits ? limits->of[i] : UINT64_MAX, &next.of[i])))
            return err;
    }
    if (json_is_boolean(json_object_get(from, "read_only")))
        next.read_only = pfs_json_bool(from, "read_only");
    *s = next;
    return 0;
}

bool pfs_db_settings_write(const struct pfs_db_settings *s, json_t *to)
{
    json_t *values = json_object();
    int failed = 0;

    for (int i = 0; i < PFS_DB_SETTINGS; i++)
        if (s->of[i].is_set)
            failed |= json_object_set_new(values, rows[i].name,
                                          json_string(print_value(&rows[i], s->of[i].value).s));
    failed |= json_object_set_new(to, "settings", values);
    failed |= json_object_set_new(to, "read_only", json_boolean(s->read_only));
    return !failed;
}

bool pfs_db_settings_equal(const struct pfs_db_settings *a, const struct pfs_db_settings *b)
{
    for (int i = 0; i < PFS_DB_SETTINGS; i++)
        if (a->of[i].is_set != b->of[i].is_set || a->of[i].value != b->of[i].value)
            return false;
    return a->read_only == b->read_only;
}

struct pfs_db_settings pfs_db_settings_within(const struct pfs_db_settings *s,
                                              const struct pfs_db_limits *limits)
{
    struct pfs_db_settings within = *s;

    for (int i = 0; i < PFS_DB_SETTINGS; i++) {
        within.of[i].value = pfs_min64(s->of[i].value, limits->of[i]);
        if (limits->of[i] < rows[i].least) /* the operator has forbidden it */
            within.of[i] = (struct pfs_db_setting){0};
    }
    return within;
}

int pfs_db_settings_add(const struct pfs_db_settings *s, struct pfs_pg_settings *line)
{
    int err = 0;

    for (int i = 0; i < PFS_DB_SETTINGS && !err; i++)
        if (s->of[i].is_set)
            err = pfs_pg_settings_add(line, "%s=%s", rows[i].name,
                                      print_value(&rows[i], s->of[i].value).s);
    return err;
}
