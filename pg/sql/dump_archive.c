#include "pg/sql/dump_archive.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/path.h"

#define SCHEMA_BYTES_MAX (80 << 20) /* in memory; a comparison holds two */
#define SECTION_PRE_DATA 2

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
        a->err = pfs_fail(PFS_ECORRUPT, "pg_dump produced no archive");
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

void pfs_pg_object_release(struct pfs_pg_object *o)
{
    char *const texts[] = {o->kind,  o->schema,     o->name,   o->create, o->drop,
                           o->owner, o->tablespace, o->method, o->oid};

    for (unsigned i = 0; i < sizeof(texts) / sizeof(*texts); i++)
        free(texts[i]);
}

bool pfs_pg_object_is_public(const struct pfs_pg_object *o)
{
    return !strcmp(o->kind, "SCHEMA") && !strcmp(o->name, "public");
}

bool pfs_pg_object_is_known_by_owner(const struct pfs_pg_object *o)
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
        if (!a.err && !has_own_owner(&o) && !pfs_pg_object_is_known_by_owner(&o))
            *o.owner = '\0';
        if (!a.err)
            a.err = pfs_array_grow(&out->objects, out->n, 1, sizeof(o));
        if (a.err || is_preamble(o.kind) || pfs_pg_object_is_public(&o))
            pfs_pg_object_release(&o);
        else
            out->objects[out->n++] = o;
    }
    return a.err;
}

void pfs_pg_schema_release(struct pfs_pg_schema *s)
{
    for (size_t i = 0; i < s->n; i++)
        pfs_pg_object_release(&s->objects[i]);
    free(s->objects);
    free(s->sorted);
    *s = (struct pfs_pg_schema){0};
}
