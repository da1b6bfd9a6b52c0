#include "pg/logical/change.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/json_fields.h"
#include "base/path.h"
#include "base/timetext.h"

struct cursor {
    char *at, *end;
    bool is_bad; /* nothing that was read counts */
};

static void reset(struct pfs_pg_change *c)
{
    c->kind = PFS_PG_CHANGE_NONE;
    c->n_tables = c->old.n = c->new.n = 0;
    c->old.exists = c->new.exists = false;
}

static int add_table(struct pfs_pg_change *c, const char *schema, const char *name)
{
    if (pfs_array_grow(&c->tables, c->n_tables, 1, sizeof(*c->tables)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    c->tables[c->n_tables++] = (struct pfs_pg_changed_table){schema, name};
    return 0;
}

static void add_value(struct cursor *in, struct pfs_pg_tuple *tuple, struct pfs_pg_datum value)
{
    in->is_bad |= tuple->n == PFS_PG_COLUMNS_MAX || !value.column;
    if (!in->is_bad)
        tuple->values[tuple->n++] = value;
}

static int check(const struct cursor *in)
{
    return in->is_bad ? pfs_fail(PFS_ECORRUPT, "the source sent a change in an unknown format") : 0;
}

/* --- test_decoding -----------------------------------------------------------------------------
 *
 * Postgres' manual has only examples of this format, so any other message is refused.
 *
 *     BEGIN 731
 *     table public.a: UPDATE: old-key: id[integer]:1 new-tuple: id[integer]:2 "T"[text[]]:'{it''s}'
 *     table public.b: DELETE: (no-tuple-data)
 *     table public.a, public.b: TRUNCATE: cascade
 *     message: transactional: 1 prefix: p, sz: 2 content:hi
 *     COMMIT 731 (at 2026-01-31 12:00:00.5+00) */

static bool skip(struct cursor *in, const char *word)
{
    const bool is_there = strncmp(in->at, word, strlen(word)) == 0;

    in->at += is_there ? strlen(word) : 0;
    return is_there;
}

/* Read up to one of the delimiters outside quotes, and remove the quotes. *found is that one. */
static const char *take_word(struct cursor *in, char quote, const char *delimiters, char *found)
{
    char *const word = in->at, *to = word;
    bool is_quoted = false;

    assert(strlen(delimiters) <= 2);
    for (; *in->at && (is_quoted || (*in->at != delimiters[0] && *in->at != delimiters[1]));
         in->at++) {
        if (*in->at != quote)
            *to++ = *in->at;
        else if (is_quoted && in->at[1] == quote)
            *to++ = *in->at++;
        else
            is_quoted = !is_quoted;
    }
    in->is_bad |= is_quoted;
    *found = *in->at;
    in->at += *found != '\0';
    *to = '\0';
    return word;
}

static struct pfs_pg_datum take_text_value(struct cursor *in)
{
    char found;
    struct pfs_pg_datum value = {.column = take_word(in, '"', "[", &found)};

    take_word(in, '"', ":", &found); /* its type */
    in->is_bad |= !found;
    skip(in, "B"); /* of a bit string */
    const bool is_bare = *in->at != '\'';

    value.text = take_word(in, '\'', " ", &found);
    value.is_unchanged = is_bare && strcmp(value.text, "unchanged-toast-datum") == 0;
    if (value.is_unchanged || (is_bare && strcmp(value.text, "null") == 0))
        value.text = NULL;
    return value;
}

static void take_text_tuple(struct cursor *in, struct pfs_pg_tuple *tuple)
{
    skip(in, " ");
    tuple->exists = !skip(in, "(no-tuple-data)");
    while (*in->at && !in->is_bad && !skip(in, "new-tuple:"))
        add_value(in, tuple, take_text_value(in));
}

static int take_text_tables(struct cursor *in, struct pfs_pg_change *c)
{
    char found = ',';
    int err = 0;

    while (!err && found == ',') {
        const char *schema = take_word(in, '"', ".", &found);

        err = add_table(c, schema, take_word(in, '"', ",:", &found));
        skip(in, " ");
    }
    return err;
}

static void take_text_rows(struct cursor *in, struct pfs_pg_change *c)
{
    if (skip(in, "INSERT:")) {
        c->kind = PFS_PG_CHANGE_INSERT;
        take_text_tuple(in, &c->new);
    } else if (skip(in, "UPDATE:")) {
        c->kind = PFS_PG_CHANGE_UPDATE;
        if (skip(in, " old-key:"))
            take_text_tuple(in, &c->old);
        take_text_tuple(in, &c->new);
    } else if (skip(in, "DELETE:")) {
        c->kind = PFS_PG_CHANGE_DELETE;
        take_text_tuple(in, &c->old);
    } else {
        c->kind = PFS_PG_CHANGE_TRUNCATE;
        in->is_bad |= !skip(in, "TRUNCATE:");
        c->restarts_identity = skip(in, " restart_seqs");
    }
}

static void take_text_time(struct cursor *in, struct pfs_pg_change *c)
{
    const size_t xid_bytes = strspn(in->at, "0123456789");

    in->at += xid_bytes;
    const size_t len_bytes = skip(in, " (at ") ? strspn(in->at, "-+0123456789:. ") : 0;

    in->is_bad = xid_bytes == 0 || len_bytes == 0 || len_bytes >= sizeof(c->time);
    if (!in->is_bad)
        *(char *)mempcpy(c->time, in->at, len_bytes) = '\0';
}

int pfs_pg_change_from_text(char *message, struct pfs_pg_change *c)
{
    struct cursor in = {.at = message};
    int err = 0;

    reset(c);
    if (skip(&in, "table ")) {
        err = take_text_tables(&in, c);
        take_text_rows(&in, c);
    } else if (skip(&in, "BEGIN ")) {
        c->kind = PFS_PG_CHANGE_BEGIN;
        c->xid = (uint32_t)strtoul(in.at, NULL, 10);
        in.is_bad = c->xid == 0;
    } else if (skip(&in, "COMMIT ")) {
        c->kind = PFS_PG_CHANGE_COMMIT;
        take_text_time(&in, c);
    } else if (skip(&in, "message: transactional: 1 prefix: ")) {
        const char *content = strstr(in.at, " content:");

        c->kind = PFS_PG_CHANGE_MESSAGE;
        c->content = content ? content + strlen(" content:") : "";
        c->prefix = strsep(&in.at, ",");
    } else {
        in.is_bad = !skip(&in, "message: ");
    }
    return err ? err : check(&in);
}

/* --- pgoutput: "Logical Replication Message Formats" in Postgres' manual -------------------------
 *
 * A message begins with a letter. Numbers have their highest byte first, and names end with '\0'.
 *
 *     B  begin     the commit's LSN, its time, the XID
 *     C  commit    flags, its LSN, the LSN of its end, its time
 *     R  relation  OID, schema, name, replica identity, the number of columns,
 *                  and for each of them: flags, name, its type's OID, the type's modifier
 *     I  insert    the table's OID, 'N' and the new tuple
 *     U  update    the table's OID, perhaps 'K' or 'O' and the old key or tuple, then as above
 *     D  delete    the table's OID, 'K' or 'O' and the old key or tuple
 *     T  truncate  the number of tables, flags, their OIDs
 *     O, Y         an origin or a type, which aren't needed
 *
 * A tuple is the number of its columns, and for each: 'n' for NULL, 'u' for an unchanged large
 * value, or 't', a length and a text. */

enum {
    LETTER_BYTES = 1,
    FLAGS_BYTES = 1,
    COLUMN_COUNT_BYTES = 2,
    TABLE_COUNT_BYTES = 4,
    LENGTH_BYTES = 4,
    MODIFIER_BYTES = 4,
    OID_BYTES = 4,
    XID_BYTES = 4,
    LSN_BYTES = 8,
    TIME_BYTES = 8, /* microseconds since 2000 */
};

#define US_UNTIL_2000    UINT64_C(946684800000000)
#define RESTART_IDENTITY 2 /* among the flags of a truncation */

enum { SCHEMA_NAME, TABLE_NAME, FIRST_COLUMN_NAME }; /* in the array that is kept for a table */

static char *take_bytes(struct cursor *in, size_t len_bytes)
{
    in->is_bad |= len_bytes > (size_t)(in->end - in->at);
    if (in->is_bad)
        return NULL;
    in->at += len_bytes;
    return in->at - len_bytes;
}

static uint64_t take_number(struct cursor *in, unsigned len_bytes)
{
    const char *bytes = take_bytes(in, len_bytes);
    uint64_t value = 0;

    for (unsigned i = 0; bytes && i < len_bytes; i++)
        value = value << 8 | (unsigned char)bytes[i];
    return value;
}

static void take_name(struct cursor *in, json_t *names)
{
    json_array_append_new(names, json_string_nocheck(take_bytes(in, strlen(in->at) + 1)));
}

static char take_letter(struct cursor *in)
{
    return (char)take_number(in, LETTER_BYTES);
}

/* As a key of c->relations. */
static struct pfs_path take_oid(struct cursor *in)
{
    return pfs_path("%u", (unsigned)take_number(in, OID_BYTES));
}

static void take_begin(struct cursor *in, struct pfs_pg_change *c)
{
    c->kind = PFS_PG_CHANGE_BEGIN;
    take_bytes(in, LSN_BYTES + TIME_BYTES);
    c->xid = (uint32_t)take_number(in, XID_BYTES);
}

static void take_commit(struct cursor *in, struct pfs_pg_change *c)
{
    c->kind = PFS_PG_CHANGE_COMMIT;
    take_bytes(in, FLAGS_BYTES + LSN_BYTES + LSN_BYTES);
    PFS_SET_TEXT(c->time, pfs_time_print((take_number(in, TIME_BYTES) + US_UNTIL_2000) * 1000).s);
}

/* Keep the names of a table's schema, of the table and of its columns, by its OID. */
static void take_relation(struct cursor *in, struct pfs_pg_change *c)
{
    const struct pfs_path oid = take_oid(in);
    json_t *names = json_array();

    take_name(in, names);
    take_name(in, names);
    take_letter(in); /* its replica identity */
    for (uint64_t n = take_number(in, COLUMN_COUNT_BYTES); n > 0 && !in->is_bad; n--) {
        take_bytes(in, FLAGS_BYTES);
        take_name(in, names);
        take_bytes(in, OID_BYTES + MODIFIER_BYTES);
    }
    if (!c->relations || c->relations->refcount > 1) {
        json_t *own = c->relations ? json_copy(c->relations) : json_object();

        json_decref(c->relations);
        c->relations = own;
    }
    json_object_set_new(c->relations, oid.s, names);
}

static const char *name_at(const json_t *names, size_t i)
{
    return json_string_value(json_array_get(names, i));
}

static int take_table(struct cursor *in, struct pfs_pg_change *c, const json_t **names)
{
    *names = json_object_get(c->relations, take_oid(in).s);
    in->is_bad |= !name_at(*names, TABLE_NAME);
    return add_table(c, name_at(*names, SCHEMA_NAME), name_at(*names, TABLE_NAME));
}

/* The text is moved back by one byte, over its length field, so that a '\0' fits after it. */
static const char *take_text(struct cursor *in)
{
    const size_t len_bytes = take_number(in, LENGTH_BYTES);
    char *text = take_bytes(in, len_bytes);

    if (!text)
        return NULL;
    text = memmove(text - 1, text, len_bytes);
    text[len_bytes] = '\0';
    return text;
}

static void take_tuple(struct cursor *in, const json_t *names, struct pfs_pg_tuple *tuple)
{
    const size_t n = take_number(in, COLUMN_COUNT_BYTES);

    tuple->exists = true;
    for (size_t i = 0; i < n && !in->is_bad; i++) {
        const char form = take_letter(in);
        const struct pfs_pg_datum value = {.column = name_at(names, FIRST_COLUMN_NAME + i),
                                           .text = form == 't' ? take_text(in) : NULL,
                                           .is_unchanged = form == 'u'};

        in->is_bad |= form != 't' && form != 'u' && form != 'n';
        add_value(in, tuple, value);
    }
}

static int take_row(struct cursor *in, enum pfs_pg_change_kind kind, struct pfs_pg_change *c)
{
    const json_t *names;
    const int err = take_table(in, c, &names);

    c->kind = kind;
    while (!in->is_bad && in->at < in->end) {
        const char which = take_letter(in);

        in->is_bad |= which != 'N' && which != 'K' && which != 'O';
        take_tuple(in, names, which == 'N' ? &c->new : &c->old);
    }
    return err;
}

static int take_truncate(struct cursor *in, struct pfs_pg_change *c)
{
    const size_t n = take_number(in, TABLE_COUNT_BYTES);
    const json_t *names;
    int err = 0;

    c->kind = PFS_PG_CHANGE_TRUNCATE;
    c->restarts_identity = take_number(in, FLAGS_BYTES) & RESTART_IDENTITY;
    for (size_t i = 0; i < n && !err && !in->is_bad; i++)
        err = take_table(in, c, &names);
    return err;
}

int pfs_pg_change_from_pgoutput(char *message, size_t len_bytes, struct pfs_pg_change *c)
{
    struct cursor in = {message, message + len_bytes, false};
    const char type = take_letter(&in);
    int err = 0;

    reset(c);
    if (type == 'B')
        take_begin(&in, c);
    else if (type == 'C')
        take_commit(&in, c);
    else if (type == 'R')
        take_relation(&in, c);
    else if (type == 'I')
        err = take_row(&in, PFS_PG_CHANGE_INSERT, c);
    else if (type == 'U')
        err = take_row(&in, PFS_PG_CHANGE_UPDATE, c);
    else if (type == 'D')
        err = take_row(&in, PFS_PG_CHANGE_DELETE, c);
    else if (type == 'T')
        err = take_truncate(&in, c);
    else
        in.is_bad = type != 'O' && type != 'Y';
    return err ? err : check(&in);
}

void pfs_pg_change_release(struct pfs_pg_change *c)
{
    free(c->tables);
    json_decref(c->relations);
    c->tables = NULL;
    c->relations = NULL;
}

/* A snapshot is XMIN:XMAX:RUNNING,RUNNING,... Its numbers have an epoch in their high half, which
 * the stream's lack. So XIDs are compared on a circle, as Postgres compares them. */
bool pfs_pg_snapshot_sees(const char *snapshot, uint32_t xid)
{
    char *at = strchr(snapshot, ':');

    if (!at)
        return false;
    const uint32_t xmax = (uint32_t)strtoull(at + 1, &at, 10);

    if ((int32_t)(xid - xmax) >= 0)
        return false;
    while (at[0] && at[1]) {
        const uint32_t running = (uint32_t)strtoull(at + 1, &at, 10);

        if (running == xid)
            return false;
    }
    return true;
}
