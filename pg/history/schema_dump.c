#include "pg/history/schema_dump.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/embed.h"
#include "base/interrupt.h"
#include "pg/cluster/owner.h"

#define SCHEMA_BYTES_MAX (80 << 20) /* in memory; a comparison holds two */
#define SECTION_PRE_DATA 2

/* --- decoding --------------------------------------------------------------------------------- */

struct archive {
    FILE *f;
    int minor, number_bytes, offset_bytes;
    size_t used_bytes;
    int err; /* the first one; after it, all reads give nothing */
};

static int read_byte(struct archive *a)
{
    const int byte = a->err ? 0 : getc(a->f);

    if (byte == EOF)
        a->err = pfs_fail(PFS_ECORRUPT, "pg_dump's archive ends too early");
    return a->err ? 0 : byte;
}

static int64_t read_number(struct archive *a)
{
    const bool negative = read_byte(a);
    int64_t value = 0;

    for (int i = 0; i < a->number_bytes; i++)
        value |= (int64_t)read_byte(a) << 8 * i;
    return negative ? -value : value;
}

/* Returns whether there was a text. out may be NULL. */
static bool read_text(struct archive *a, char **out)
{
    const int64_t stated = read_number(a);
    const size_t len = stated < 0 ? 0 : (size_t)stated;

    if (out && !a->err && (a->used_bytes += len + 48) > SCHEMA_BYTES_MAX)
        a->err = pfs_fail(PFS_ENOMEM, "the schema is too large to be compared; use --table");
    if (out && !a->err && !(*out = calloc(1, len + 1)))
        a->err = pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; i < len && !a->err; i++) {
        const int byte = read_byte(a);

        if (out)
            (*out)[i] = (char)byte;
    }
    return stated >= 0 && !a->err;
}

static void read_entry(struct archive *a, struct pfs_pg_object *o)
{
    read_number(a);     /* its id */
    read_number(a);     /* whether it has data */
    read_text(a, NULL); /* the oid of its catalog */
    read_text(a, &o->oid);
    read_text(a, &o->name);
    read_text(a, &o->kind);
    o->before_data = read_number(a) == SECTION_PRE_DATA;
    read_text(a, &o->create);
    read_text(a, &o->drop);
    read_text(a, NULL); /* COPY */
    read_text(a, &o->schema);
    read_text(a, &o->tablespace);
    read_text(a, &o->method);
    if (a->minor >= 16)
        read_number(a); /* relkind */
    read_text(a, &o->owner);
    read_text(a, NULL);          /* WITH OIDS */
    while (read_text(a, NULL)) { /* the ids of what it depends on */
    }
    for (int i = 0; i <= a->offset_bytes; i++) /* where its data is */
        read_byte(a);
}

static void read_head(struct archive *a)
{
    unsigned char head[11] = {0};

    if (fread(head, sizeof(head), 1, a->f) != 1 || memcmp(head, "PGDMP", 5) != 0 || head[8] != 4)
        a->err = pfs_fail(PFS_ECORRUPT, "pg_dump has written no archive");
    else if (head[5] != 1 || head[6] < 14 || head[6] > 16)
        a->err = pfs_fail(PFS_EVERSION, "pg_dump's format %d.%d isn't known; use --table", head[5],
                          head[6]);
    a->minor = head[6];
    a->number_bytes = a->err ? 0 : head[8];
    a->offset_bytes = head[9];
    if (a->minor >= 15)
        read_byte(a);
    for (int i = 0; i < 7 + (a->minor < 15); i++)
        read_number(a);
    for (int i = 0; i < 3; i++)
        read_text(a, NULL);
}

static void release_object(struct pfs_pg_object *o)
{
    char *const texts[] = {o->kind,  o->schema,     o->name,   o->create, o->drop,
                           o->owner, o->tablespace, o->method, o->oid};

    for (unsigned i = 0; i < sizeof(texts) / sizeof(*texts); i++)
        free(texts[i]);
}

static bool is_public(const struct pfs_pg_object *o)
{
    return !strcmp(o->kind, "SCHEMA") && !strcmp(o->name, "public");
}

/* The default privileges of all roles have the same name. */
static bool is_known_by_owner(const struct pfs_pg_object *o)
{
    return !strcmp(o->kind, "DEFAULT ACL");
}

/* Entries about the session, and the one that creates the database. */
static bool is_preamble(const char *kind)
{
    return !strcmp(kind, "ENCODING") || !strcmp(kind, "STDSTRINGS") ||
           !strcmp(kind, "SEARCHPATH") || !strcmp(kind, "DATABASE");
}

/* pg_dump gives the others the owner of what they belong to. */
static bool has_own_owner(const struct pfs_pg_object *o)
{
    return strncmp(o->drop, "DROP ", 5) == 0 &&
           !strstr(",INDEX,TRIGGER,RULE,POLICY,", pfs_path(",%.100s,", o->kind).s) &&
           strcmp(o->kind, "USER MAPPING") != 0;
}

int pfs_pg_schema_decode(FILE *archive, struct pfs_pg_schema *out)
{
    struct archive a = {.f = archive};

    *out = (struct pfs_pg_schema){0};
    read_head(&a);
    for (int64_t n = read_number(&a); n > 0 && !a.err; n--) {
        struct pfs_pg_object o = {0};

        read_entry(&a, &o);
        if (!a.err && !has_own_owner(&o) && !is_known_by_owner(&o))
            *o.owner = '\0';
        if (!a.err)
            a.err = pfs_array_grow(&out->objects, out->n, 1, sizeof(o));
        if (a.err || is_preamble(o.kind) || is_public(&o))
            release_object(&o);
        else
            out->objects[out->n++] = o;
    }
    return a.err;
}

void pfs_pg_schema_release(struct pfs_pg_schema *s)
{
    for (size_t i = 0; i < s->n; i++)
        release_object(&s->objects[i]);
    free(s->objects);
    free(s->sorted);
    *s = (struct pfs_pg_schema){0};
}

/* --- finding objects -------------------------------------------------------------------------- */

static int compare_names(const struct pfs_pg_object *a, const struct pfs_pg_object *b)
{
    int order = strcmp(a->name, b->name);

    order = order ? order : strcmp(a->schema, b->schema);
    order = order ? order : strcmp(a->kind, b->kind);
    return order || !is_known_by_owner(a) ? order : strcmp(a->owner, b->owner);
}

static int by_name(const void *a, const void *b, void *objects)
{
    const struct pfs_pg_object *all = objects;

    return compare_names(&all[*(const size_t *)a], &all[*(const size_t *)b]);
}

static int sort(struct pfs_pg_schema *s)
{
    if (!(s->sorted = calloc(s->n + 1, sizeof(*s->sorted))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; i < s->n; i++)
        s->sorted[i] = i;
    qsort_r(s->sorted, s->n, sizeof(*s->sorted), by_name, s->objects);
    return 0;
}

bool pfs_pg_object_is_same(const struct pfs_pg_object *a, const struct pfs_pg_object *b)
{
    return b && !strcmp(a->create, b->create) && !strcmp(a->owner, b->owner) &&
           !strcmp(a->tablespace, b->tablespace) && !strcmp(a->method, b->method);
}

const struct pfs_pg_object *pfs_pg_schema_find(const struct pfs_pg_schema *s,
                                               const struct pfs_pg_object *like)
{
    const struct pfs_pg_object *found = NULL;
    size_t low = 0, high = s->n;

    while (low < high) {
        const size_t middle = (low + high) / 2;

        if (compare_names(&s->objects[s->sorted[middle]], like) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    for (; low < s->n && compare_names(&s->objects[s->sorted[low]], like) == 0; low++)
        if (!pfs_pg_object_is_same(like, found))
            found = &s->objects[s->sorted[low]];
    return found;
}

struct pfs_path pfs_pg_object_name(const struct pfs_pg_object *o)
{
    const bool has_kind = !strcmp(o->kind, "ACL") || !strcmp(o->kind, "COMMENT");

    if (has_kind && *o->schema)
        return pfs_path("%.3000s in %s", o->name, o->schema);
    return pfs_path("%s%s%.3000s", o->schema, *o->schema ? "." : "", o->name);
}

struct pfs_path pfs_pg_object_label(const struct pfs_pg_object *o)
{
    return pfs_path("%s %s", o->kind, pfs_pg_object_name(o).s);
}

/* --- dumping ---------------------------------------------------------------------------------- */

PFS_EMBED(schema_omitted_sql, "pg/history/schema_omitted.sql");

static int add_omitted(struct pfs_pg_session *sql, struct pfs_pg_schema *s)
{
    int err = pfs_pg_sql_run(sql, schema_omitted_sql, 0, NULL);

    for (int i = 0; !err && i < pfs_pg_sql_rows(sql); i++) {
        struct pfs_pg_object o = {0};
        char **const texts[] = {&o.kind,  &o.name,       &o.create, &o.drop, &o.schema,
                                &o.owner, &o.tablespace, &o.method, &o.oid};

        for (unsigned k = 0; k < sizeof(texts) / sizeof(*texts); k++)
            if (!(*texts[k] = strdup(pfs_pg_sql_value(sql, i, (int)k))))
                err = pfs_fail(PFS_ENOMEM, "out of memory");
        if (err || (err = pfs_array_grow(&s->objects, s->n, 1, sizeof(o)))) {
            release_object(&o);
        } else if ((o.before_data = is_public(&o))) { /* the others may depend on it */
            memmove(s->objects + 1, s->objects, s->n++ * sizeof(o));
            s->objects[0] = o;
        } else {
            s->objects[s->n++] = o;
        }
    }
    return err;
}

static int start_dump(struct pfs_pg_side *side, FILE *to, struct pfs_child *child)
{
    const struct pfs_path program = pfs_path("%s/pg_dump", side->cluster.bindir);
    struct pfs_path conninfo = pfs_pg_side_conninfo(side, side->database);
    char encoding[64];
    int err = pfs_pg_sql(side->sql, "show client_encoding", NULL, encoding, sizeof(encoding));

    pfs_pg_conninfo_add(
        &conninfo, "options",
        pfs_path("-c role=none -c TimeZone=UTC -c lc_monetary=C -c bytea_output=hex "
                 "-c standard_conforming_strings=on -c quote_all_identifiers=off%s",
                 atoi(side->cluster.version) >= 17 ? " -c event_triggers=off" : "")
            .s);
    const char *const *args =
        PFS_ARGS(program.s, "-Fc", "-Z0", "-s", "-w", "-E", encoding, "-d", conninfo.s);

    *child = (struct pfs_child){.args = args,
                                .dir = "/",
                                .in = PFS_CHILD_NULL,
                                .out = fileno(to),
                                .err = PFS_CHILD_CAPTURE,
                                .death_signal = SIGTERM,
                                .interrupted = pfs_pg_sides_interrupted};
    if (!err)
        err = pfs_pg_owner_start(&side->cluster, NULL, child);
    child->args = NULL; /* they end here */
    return err;
}

static int finish_dump(struct pfs_pg_side *side, FILE *from, struct pfs_child *child,
                       struct pfs_pg_schema *out)
{
    int err = pfs_child_wait(child);

    if (err)
        return err;
    if (!(err = pfs_check_interrupt()) && child->status != 0)
        err = pfs_fail_lines(PFS_EIO, "pg_dump has failed:", child->err_text);
    pfs_child_release(child);
    rewind(from);
    if (!err && !(err = pfs_pg_schema_decode(from, out)) && !(err = add_omitted(side->sql, out)))
        err = sort(out);
    return err;
}

int pfs_pg_schema_dump(struct pfs_pg_side *sides, unsigned n, struct pfs_pg_schema *out)
{
    struct pfs_child children[2];
    FILE *files[2] = {NULL, NULL};
    unsigned started = 0;
    int err = 0;

    memset(out, 0, n * sizeof(*out));
    for (unsigned i = 0; i < n && !err; i++) {
        files[i] = tmpfile();
        err = files[i] ? start_dump(&sides[i], files[i], &children[i])
                       : pfs_fail_errno(errno, "a temporary file");
        started += !err;
    }
    for (unsigned i = 0; i < n; i++) {
        const int failed =
            i < started ? finish_dump(&sides[i], files[i], &children[i], &out[i]) : 0;

        err = failed ? failed : err;
        if (files[i])
            fclose(files[i]);
    }
    return err;
}
