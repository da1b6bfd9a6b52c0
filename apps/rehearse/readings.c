#include "apps/rehearse/readings.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/json.h"

bool pfs_table_state_lacks(const struct pfs_table_state *s, const struct pfs_column_facts *column)
{
    const unsigned n = column->number;

    return n <= PFS_TABLE_COLUMNS_MAX && (s->dropped[n / 8] & 1U << n % 8) != 0;
}

bool pfs_table_state_equals(const struct pfs_table_state *a, const struct pfs_table_state *b)
{
    return a->exists == b->exists && a->file == b->file &&
           memcmp(a->dropped, b->dropped, sizeof(a->dropped)) == 0;
}

char *pfs_oid_array_text(const struct pfs_oid_map *map)
{
    char *text = malloc(map->n * strlen(",4294967295") + sizeof("{}"));
    const char *comma = "";

    if (!text)
        return NULL;
    char *end = stpcpy(text, "{");

    for (size_t i = 0; i < map->n_slots; i++) {
        if (!map->slots[i].value)
            continue;
        assert(map->slots[i].key <= UINT32_MAX);
        end += sprintf(end, "%s%" PRIu64, comma, map->slots[i].key);
        comma = ",";
    }
    strcpy(end, "}");
    return text;
}

uint64_t pfs_setting_ms(const char *shown)
{
    static const struct {
        const char *name;
        uint64_t ms;
    } units[] = {{"s", 1000}, {"min", 60000}, {"h", 3600000}, {"d", 86400000}};
    char *unit;
    const uint64_t n = strtoull(shown, &unit, 10);

    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (strcmp(unit, units[i].name) == 0)
            return n * units[i].ms;
    return n;
}

/* --- fields ----------------------------------------------------------------------------------- */

/* It remembers the first error, so that a decoder checks only once, at its end. */
struct decoder {
    json_t *root;
    int err;
};

static struct decoder begin(const char *json)
{
    return (struct decoder){.root = json_loads(json, 0, NULL)};
}

static int finish(struct decoder *d)
{
    json_decref(d->root);
    return d->err;
}

static void require(struct decoder *d, bool is_valid, const char *name)
{
    if (!is_valid && !d->err)
        d->err = pfs_fail(PFS_EIO, "the server's answer has no valid \"%s\"", name);
}

/* It must be there, but may be null, as an aggregate over no rows is. */
static json_t *field(struct decoder *d, const json_t *object, const char *name, json_type type)
{
    json_t *value = json_object_get(object, name);

    require(d, value && (json_typeof(value) == type || json_is_null(value)), name);
    return value;
}

static struct pfs_count count_of(const json_t *value)
{
    const json_int_t n = json_integer_value(value);

    return (struct pfs_count){json_is_integer(value), n > 0 ? (uint64_t)n : 0};
}

static uint64_t number(struct decoder *d, const json_t *object, const char *name)
{
    return count_of(field(d, object, name, JSON_INTEGER)).n;
}

static bool flag(struct decoder *d, const json_t *object, const char *name)
{
    const json_t *value = json_object_get(object, name);

    require(d, json_is_boolean(value), name);
    return json_is_true(value);
}

/* --- answers ---------------------------------------------------------------------------------- */

static struct pfs_table_state decode_state(struct decoder *d, const json_t *table)
{
    struct pfs_table_state state = {.exists = true, .file = (uint32_t)number(d, table, "file")};
    const json_t *dropped = field(d, table, "dropped", JSON_ARRAY);

    for (size_t i = 0; i < json_array_size(dropped); i++) {
        const uint64_t n = count_of(json_array_get(dropped, i)).n;

        require(d, n <= PFS_TABLE_COLUMNS_MAX, "dropped");
        if (!d->err)
            state.dropped[n / 8] |= 1U << n % 8;
    }
    return state;
}

int pfs_survey_reading_decode(const char *json, struct pfs_survey_reading *out)
{
    struct decoder d = begin(json);

    out->state = decode_state(&d, d.root);
    out->updated = number(&d, d.root, "updated");
    out->deleted = number(&d, d.root, "deleted");
    return finish(&d);
}

void pfs_table_counts_decode(const char *json, struct pfs_table_facts *table)
{
    json_t *counts = json_loads(json, 0, NULL);
    size_t i = 0;

    table->rows = count_of(json_array_get(counts, i++));
    for (struct pfs_column_facts *c = table->columns; c; c = c->next)
        c->values = count_of(json_array_get(counts, i++));
    json_decref(counts);
}

int pfs_session_reading_decode(const char *json, struct pfs_session_reading *out)
{
    struct decoder d = begin(json);
    json_t *tables = field(&d, d.root, "tables", JSON_OBJECT), *table;
    struct pfs_table_reading **tail = &out->tables, *t;
    const char *key;

    *out = (struct pfs_session_reading){.xact = number(&d, d.root, "xact")};
    out->has_short_lock_timeout = flag(&d, d.root, "short_lock_timeout");
    json_object_foreach(tables, key, table) {
        const uint32_t oid = (uint32_t)strtoul(key, NULL, 10);

        require(&d, !pfs_oid_map_get(&out->by_oid, oid), "tables");
        if (!d.err)
            d.err = pfs_oid_map_put(&out->by_oid, oid, sizeof(*t), &t);
        if (d.err)
            break;
        t->oid = oid;
        t->state = decode_state(&d, table);
        t->bytes = count_of(field(&d, table, "bytes", JSON_INTEGER));
        for (enum pfs_effect_part i = 0; i < PFS_EFFECT_COUNTERS; i++)
            t->counts[i] = number(&d, table, pfs_effect_counter_name(i));
        *tail = t;
        tail = &t->next;
    }
    if (d.err)
        pfs_session_reading_release(out);
    return finish(&d);
}

void pfs_session_reading_release(struct pfs_session_reading *reading)
{
    pfs_oid_map_release(&reading->by_oid, free);
    *reading = (struct pfs_session_reading){0};
}

int pfs_lock_sample_decode(const char *json, struct pfs_lock_sample *out)
{
    struct decoder d = begin(json);
    const json_t *locks = field(&d, d.root, "locks", JSON_ARRAY);

    *out = (struct pfs_lock_sample){.wal_lsn = number(&d, d.root, "wal")};
    out->xact = number(&d, d.root, "xact");
    out->is_waiting = flag(&d, d.root, "waits");
    if (!d.err)
        d.err = pfs_array_grow(&out->locks, 0, json_array_size(locks), sizeof(*out->locks));
    for (size_t i = 0; !d.err && i < json_array_size(locks); i++) {
        const json_t *lock = json_array_get(locks, i);
        const char *mode = json_string_value(field(&d, lock, "mode", JSON_STRING));

        out->locks[i].oid = (uint32_t)number(&d, lock, "oid");
        out->locks[i].indexed = (uint32_t)number(&d, lock, "indexed");
        out->locks[i].level = mode ? pfs_lock_level_of(mode) : PFS_LEVEL_NONE;
        out->n_locks++;
    }
    return finish(&d);
}
