#include "pg/history/schema_diff.h"

#include <stdlib.h>
#include <string.h>

#include "pg/history/schema_dump.h"

#define LOOKAHEAD 50 /* lines, for the place at which two definitions agree again */

static int by_name(const struct pfs_pg_object *a, const struct pfs_pg_object *b)
{
    int order = strcmp(a->schema, b->schema);

    order = order ? order : strcmp(a->name, b->name);
    return order ? order : strcmp(a->kind, b->kind);
}

static int by_definition(const void *first, const void *second)
{
    const struct pfs_pg_object *a = first, *b = second;
    const int order = by_name(a, b);

    return order ? order : strcmp(a->create, b->create);
}

static const char *next_line(const char *text)
{
    text += strcspn(text, "\n");
    return text + (*text != '\0');
}

/* A column that is added gives the one before it a comma. */
static bool is_same_line(const char *a, const char *b)
{
    size_t a_len = strcspn(a, "\n"), b_len = strcspn(b, "\n");

    a_len -= a_len > 0 && a[a_len - 1] == ',';
    b_len -= b_len > 0 && b[b_len - 1] == ',';
    return *a && *b && a_len == b_len && memcmp(a, b, a_len) == 0;
}

/* How many lines of the text come before this one; LOOKAHEAD if it isn't near. */
static unsigned distance_to(const char *line, const char *text)
{
    unsigned n = 0;

    for (; n < LOOKAHEAD && !is_same_line(line, text); n++)
        text = next_line(text);
    return n;
}

static void print_lines(FILE *f, const char *old, const char *now)
{
    while (*old || *now) {
        const bool same = is_same_line(old, now);
        const bool removed = !same && *old && distance_to(now, old) <= distance_to(old, now);
        const char *line = removed ? old : now;

        fprintf(f, "%c%.*s\n", same ? ' ' : removed ? '-' : '+', (int)strcspn(line, "\n"), line);
        if (same || removed)
            old = next_line(old);
        if (!removed)
            now = next_line(now);
    }
}

static void print_property(FILE *f, const char *name, const char *old, const char *now)
{
    if (strcmp(old, now) != 0)
        print_lines(f, pfs_path("%s: %s", name, *old ? old : "default").s,
                    pfs_path("%s: %s", name, *now ? now : "default").s);
}

static void print_object(FILE *f, const struct pfs_pg_object *o, const char *old, const char *now)
{
    const struct pfs_path name = pfs_pg_object_name(o);

    fprintf(f, "@@ %s %.*s @@\n", o->kind, (int)strcspn(name.s, "\n"), name.s);
    print_lines(f, old, now);
}

static void print_change(FILE *f, const struct pfs_pg_object *old, const struct pfs_pg_object *now)
{
    if (pfs_pg_object_is_same(old, now))
        return;
    print_object(f, now, old->create, now->create);
    print_property(f, "Owner", old->owner, now->owner);
    print_property(f, "Tablespace", old->tablespace, now->tablespace);
    print_property(f, "Access method", old->method, now->method);
}

static void sort(struct pfs_pg_schema *s)
{
    if (s->n > 0)
        qsort(s->objects, s->n, sizeof(*s->objects), by_definition);
}

int pfs_pg_schema_diff(struct pfs_pg_schema *old, struct pfs_pg_schema *now, char **text)
{
    size_t len;
    FILE *f = open_memstream(text, &len);

    sort(old);
    sort(now);
    for (size_t i = 0, k = 0; f && (i < old->n || k < now->n);) {
        const int order = i >= old->n   ? 1
                          : k >= now->n ? -1
                                        : by_name(&old->objects[i], &now->objects[k]);

        if (order < 0)
            print_object(f, &old->objects[i], old->objects[i].create, "");
        else if (order > 0)
            print_object(f, &now->objects[k], "", now->objects[k].create);
        else
            print_change(f, &old->objects[i], &now->objects[k]);
        i += order <= 0;
        k += order >= 0;
    }
    return f && fclose(f) == 0 ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}
