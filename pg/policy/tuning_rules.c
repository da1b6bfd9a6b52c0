#include "pg/policy/tuning_rules.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/human_text.h"
#include "base/json.h"
#include "base/notice.h"
#include "fs/client/client.h"
#include "pg/config/config_values.h"

enum kind {
    SWITCH,   /* is better off */
    IMAGES,   /* the same, but only where page_images.h finds no need */
    AT_LEAST, /* a number, of which more is as good */
    AT_MOST,  /* a number or milliseconds, of which fewer are as good */
    AT_START, /* a word, which a server reads only when it starts */
};

#define READS_AHEAD "cold bitmap scans read many pages at once"

/* docs/guides/tuning.md and pagefs(7) list these, and tests/sh/pg/servers/pg_tune.t compares them.
 * Each has a row in tests/bench/tuning.sh, which shows what it gains. */
static const struct row {
    const char *name, *value, *built_in;
    enum kind kind;
    int since, until; /* first and last major version; 0: no limit */
    const char *why;
} rows[] = {
    {"full_page_writes", "off", "on", IMAGES, 0, 0,
     "no page is torn here, and nothing else replays its WAL"},
    {"wal_recycle", "off", "on", SWITCH, 12, 0, "a reused WAL file is no faster than a new one"},
    {"wal_init_zero", "off", "on", SWITCH, 12, 0, "zeros in a new WAL file reserve nothing here"},
    {"effective_io_concurrency", "32", "1", AT_LEAST, 13, 17, READS_AHEAD},
    {"effective_io_concurrency", "32", "16", AT_LEAST, 18, 0, READS_AHEAD},
    {"io_method", "sync", "worker", AT_START, 18, 0,
     "the kernel reads more pages at once than a few I/O workers"},
    {"wal_writer_delay", "10ms", "200ms", AT_MOST, 0, 0,
     "the WAL of a load is written in large pieces, not by pages"},
};
#define ROWS       (sizeof(rows) / sizeof(*rows))
#define IMAGES_ROW (&rows[0])

static bool holds_for(const struct row *r, const struct pfs_pg_cluster *c)
{
    const int version = atoi(c->version);

    return version >= r->since && (!r->until || version <= r->until);
}

static bool is_within_ms(const char *value, long most)
{
    char *unit;
    const long number = strtol(value, &unit, 0);

    unit += strspn(unit, " ");
    return number <= most && (!*unit || strcmp(unit, "ms") == 0);
}

static bool is_good(const struct row *r, const char *value)
{
    switch (r->kind) {
    case AT_LEAST:
        return strtol(value, NULL, 0) >= atol(r->value);
    case AT_MOST:
        return is_within_ms(value, atol(r->value));
    case AT_START:
        return strcasecmp(value, r->value) == 0;
    default:
        return pfs_pg_value_is_off(value);
    }
}

/* --- copies ----------------------------------------------------------------------------------- */

/* Postgres ignores case and takes a dash for an underscore. So we write "Wal-Recycle=off", which
 * tells our settings from those of a user, who may use dashes, too. */
static struct pfs_path spelled(const struct row *r, const char *value)
{
    struct pfs_path text = pfs_path("%s=%s", r->name, value);

    for (char *at = text.s; *at != '='; at++) {
        if (*at == '_')
            *at = '-';
        else if (at == text.s || at[-1] == '-')
            *at = (char)toupper((unsigned char)*at);
    }
    return text;
}

bool pfs_pg_tuning_has_added(const char *setting)
{
    for (const struct row *r = rows; r < rows + ROWS; r++)
        if (strcmp(setting, spelled(r, r->value).s) == 0 ||
            (r->kind == IMAGES && strcmp(setting, spelled(r, "on").s) == 0))
            return true;
    return false;
}

/* Our command line would override ALTER SYSTEM, which may have been run in the copy. */
static bool is_ours_to_set(const struct row *r, const struct pfs_pg_cluster *c,
                           const json_t *values, const json_t *line)
{
    const bool is_number = r->kind == AT_LEAST || r->kind == AT_MOST;

    return holds_for(r, c) && !pfs_pg_value(line, r->name, NULL) &&
           !pfs_pg_value_is_altered(values, r->name) &&
           !(is_number && is_good(r, pfs_pg_value(values, r->name, r->built_in)));
}

/* Most are added even if the files agree, since these may be the original's, and change. A
 * configuration that can't be read is left to Postgres, which says what is wrong with it. */
int pfs_pg_tuning_add(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                      const struct pfs_pg_settings *given)
{
    json_t *line = pfs_pg_values_of_line(given), *values;
    int err = 0;

    (void)!pfs_pg_values_read(c, NULL, &values);
    for (const struct row *r = rows; r < rows + ROWS && !err; r++)
        if (r->kind != IMAGES && is_ours_to_set(r, c, values, line))
            err = pfs_pg_settings_add(s, "%s", spelled(r, r->value).s);
    json_decref(values);
    json_decref(line);
    return err;
}

/* What a copy's configuration says of archives and standbys is about the original. */
int pfs_pg_tuning_add_images(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                             const struct pfs_pg_settings *given)
{
    json_t *line = pfs_pg_values_of_line(given), *status = NULL, *values;
    const struct row *r = IMAGES_ROW;
    struct pfs_pg_need need = {0};
    int err = 0;

    (void)!pfs_client_ask_new(c->data, json_pack("{s:s}", "op", "status"), &status);
    (void)!pfs_pg_values_read(c, given, &values);
    pfs_pg_need_of_storage(c, status, &need);
    pfs_pg_need_of_receivers(c, line, &need);
    pfs_pg_need_of_remote_standbys(c, values, line, &need);
    if (need.level == PFS_PG_NEEDED && !pfs_pg_value(line, r->name, NULL))
        err = pfs_pg_settings_add(s, "%s", spelled(r, "on").s);
    else if (need.level == PFS_PG_NOT_NEEDED && values && is_ours_to_set(r, c, values, line))
        err = pfs_pg_settings_add(s, "%s", spelled(r, r->value).s);
    json_decref(values);
    json_decref(status);
    json_decref(line);
    return err;
}

/* --- originals -------------------------------------------------------------------------------- */

/* An archive begins with a start, and a restore may have brought the old setting back. */
void pfs_pg_tuning_warn(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *given)
{
    const struct row *r = IMAGES_ROW;
    struct pfs_pg_need need = {0};
    json_t *values;

    if (pfs_pg_values_read(c, given, &values))
        return;
    if (pfs_pg_value_is_altered(values, r->name) && is_good(r, pfs_pg_value(values, r->name, "")))
        pfs_pg_need_of_receivers(c, values, &need);
    if (need.level == PFS_PG_NEEDED)
        pfs_notice("warning: %s is off, but %s: see `pagefs pg tune`", r->name,
                   pfs_shown(need.why));
    json_decref(values);
}

const char *pfs_pg_tuning_obstacle(const struct pfs_pg_cluster *c, const json_t *values,
                                   const char *source)
{
    if (strcmp(source, PFS_PG_COMMAND_LINE) == 0)
        return "its command line decides: start the server with that setting (pg start --set)";
    if (pfs_pg_has_patroni(c))
        return "Patroni manages its settings: use patronictl edit-config";
    if (pfs_pg_value_is_off(pfs_pg_value(values, "allow_alter_system", "on")))
        return "allow_alter_system is off: set it where the configuration is managed";
    return "";
}

static json_t *verdict(const char *state, const char *reason)
{
    return json_pack("{s:s, s:o}", "state", state, "reason", pfs_json_text(reason));
}

/* A value that somebody has set is changed only if it is unsafe. */
static json_t *judge(const struct row *r, const char *value, const char *source,
                     const struct pfs_pg_need *need)
{
    if (r->kind == IMAGES && need->level != PFS_PG_NOT_NEEDED)
        return verdict(need->level == PFS_PG_NEEDED && is_good(r, value) ? "unsafe" : "kept",
                       need->why);
    if (is_good(r, value))
        return verdict("good", r->why);
    if (*source)
        return verdict("kept", pfs_path("set by %s; %s would be faster", source, r->value).s);
    return verdict("slow", r->why);
}

json_t *pfs_pg_tuning_advise(const struct pfs_pg_cluster *c, const json_t *values,
                             const struct pfs_pg_need *need)
{
    json_t *list = json_array();

    for (const struct row *r = rows; r < rows + ROWS; r++) {
        const char *value = pfs_pg_value(values, r->name, r->built_in);
        const char *source = pfs_pg_value_source(values, r->name);
        json_t *one;
        bool unsafe;

        if (!holds_for(r, c))
            continue;
        one = judge(r, value, source, need);
        pfs_json_set_text(one, "name", r->name);
        pfs_json_set_text(one, "value", value);
        pfs_json_set_text(one, "source", source);
        unsafe = strcmp(pfs_json_string(one, "state"), "unsafe") == 0;
        if (unsafe || strcmp(pfs_json_string(one, "state"), "slow") == 0) {
            pfs_json_set_text(one, "advised", unsafe ? "on" : r->value);
            pfs_json_set_text(one, "obstacle", pfs_pg_tuning_obstacle(c, values, source));
            pfs_json_set_bool(one, "needs_restart", r->kind == AT_START);
        }
        json_array_append_new(list, one);
    }
    return list;
}

int pfs_pg_tuning_remove(const struct pfs_pg_cluster *c)
{
    int err = 0;

    for (unsigned i = 0; i < ROWS && !err; i++)
        err = pfs_pg_values_change(c, rows[i].name, rows[i].value, NULL);
    return err;
}
