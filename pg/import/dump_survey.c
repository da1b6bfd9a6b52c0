/* Reads a dump before anything is loaded, to find what the new cluster must have. */
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/bytes.h"
#include "base/notice.h"
#include "base/progress.h"
#include "pg/config/prerequisites.h"
#include "pg/import/dump.h"
#include "pg/scratch/scratch_databases.h"
#include "pg/sql/sql_bulk.h"

#define INCLUDES_DEEP 32

#define ONLY_FOR_CLIENTS " BIG5 GB18030 GBK JOHAB SHIFT_JIS_2004 SJIS UHC "
#define NOT_CONVERTIBLE  " MULE_INTERNAL SQL_ASCII " /* to UTF8 */

struct survey {
    struct pfs_dump *dump;
    struct pfs_path database;
    json_t *own_roles; /* those that the dump creates */
    json_t *excluded;  /* the excluded extensions that it has */
    json_t *included;  /* the scripts that were read, by device and inode */
    int script_dir_fd; /* of the one that is being read */
    unsigned depth;
    bool lacks_marks, has_lone_mark; /* in any source */
    /* Of the current source: */
    bool has_marks, creates;
    uint64_t sql_bytes;
    struct pfs_progress progress;
};

static int put(json_t *set, const char *name, json_t *value)
{
    return json_object_set_new_nocheck(set, name, value) ? pfs_fail(PFS_ENOMEM, "out of memory")
                                                         : 0;
}

/* --- roles ------------------------------------------------------------------------------------ */

static const struct {
    const char *statement, *before_roles;
    bool is_superuser; /* Postgres lets no other role own it */
} role_places[] = {
    {"ALTER EVENT TRIGGER", "OWNER TO", true},
    {"ALTER FOREIGN DATA WRAPPER", "OWNER TO", true},
    {"ALTER", "OWNER TO", false},
    {"ALTER DEFAULT PRIVILEGES", "FOR ROLE", false},
    {"ALTER DEFAULT PRIVILEGES", "TO", false},
    {"ALTER DEFAULT PRIVILEGES", "FROM", false},
    {"ALTER ROLE", "ROLE", false},
    {"CREATE POLICY", "TO", false},
    {"CREATE SCHEMA", "AUTHORIZATION", false},
    {"CREATE USER MAPPING", "FOR", false},
    {"GRANT", "TO", false},
    {"REVOKE", "FROM", false},
    {"SET SESSION AUTHORIZATION", "AUTHORIZATION", false},
};

static int note_role(struct survey *v, const char *name, bool is_superuser)
{
    json_t *roles = v->dump->roles;

    if (json_object_get(v->own_roles, name) || json_is_true(json_object_get(roles, name)))
        return 0;
    return put(roles, name, json_boolean(is_superuser));
}

static int note_roles(struct survey *v, const struct pfs_dump_script *s)
{
    int err = 0;

    if (pfs_dump_has(s, 0, "CREATE ROLE") || pfs_dump_has(s, 0, "CREATE USER"))
        err = put(v->own_roles, pfs_dump_value(s, 2).s, json_true());
    for (size_t k = 0; k < sizeof(role_places) / sizeof(*role_places); k++) {
        size_t i = pfs_dump_has(s, 0, role_places[k].statement)
                       ? pfs_dump_after(s, role_places[k].before_roles)
                       : 0;

        for (; i && !err; i = pfs_dump_has(s, i + 1, ",") ? i + 2 : 0)
            err = note_role(v, pfs_dump_value(s, i).s, role_places[k].is_superuser);
    }
    return err;
}

/* --- encodings -------------------------------------------------------------------------------- */

static bool is_among(const char *list, const char *name)
{
    return strstr(list, pfs_path(" %s ", name).s) != NULL;
}

static bool is_ascii(const char *text)
{
    while (*text && !(*text & 0x80))
        text++;
    return !*text;
}

/* A database that the dump creates has its encoding stated. What it puts into those that initdb
 * has made is converted to UTF8, if that is possible. */
static void note_encoding(struct survey *v, const struct pfs_dump_script *s)
{
    struct pfs_dump *d = v->dump;
    const bool is_database = pfs_dump_has(s, 1, "DATABASE");

    if (!is_among(" postgres template1 ", v->database.s) || pfs_dump_is_utf8(s->encoding) ||
        is_among(ONLY_FOR_CLIENTS, s->encoding) || d->keeps_encoding)
        return;
    memcpy(d->encoding, s->encoding, sizeof(d->encoding));
    d->keeps_encoding = !is_database && is_among(NOT_CONVERTIBLE, s->encoding);
    /* All databases share these names, and each reads their bytes in its own encoding. */
    if (is_database || pfs_dump_has(s, 1, "ROLE"))
        d->keeps_encoding |= !is_ascii(pfs_dump_value(s, 2).s);
}

/* The same holds for the roles that we create. */
static void note_names_of_roles(struct pfs_dump *d)
{
    for (void *at = json_object_iter(d->roles); at; at = json_object_iter_next(d->roles, at))
        d->keeps_encoding |= *d->encoding && !is_ascii(json_object_iter_key(at));
}

/* --- statements ------------------------------------------------------------------------------- */

static int note_statement(void *survey, struct pfs_dump_script *s);

/* Only in what pg_dump has written is a strange end our business; psql judges the rest. */
static int note_script(struct survey *v, FILE *f, const struct pfs_dump_script *parent)
{
    struct pfs_dump_script script;
    int err = 0, next = 0;

    pfs_dump_script_init(&script, f);
    script.may_lack_semicolon = true;
    memcpy(script.encoding, parent->encoding, sizeof(script.encoding));
    while (!err && (next = pfs_dump_next(&script)) == 1)
        err = note_statement(v, &script);
    if (!err && (next != PFS_EINVAL || script.has_marks))
        err = next;
    pfs_dump_script_release(&script);
    return err;
}

static bool is_first_visit(struct survey *v, int fd)
{
    struct stat st;

    if (fstat(fd, &st) != 0)
        return false;
    const struct pfs_path key = pfs_path("%jx:%jx", (uintmax_t)st.st_dev, (uintmax_t)st.st_ino);

    return !json_object_get(v->included, key.s) && put(v->included, key.s, json_true()) == 0;
}

static int note_named(struct survey *v, const struct pfs_dump_script *s)
{
    const struct pfs_dump_named named = pfs_dump_named_by(s);
    const int outer_dir_fd = v->script_dir_fd;
    FILE *f = NULL;
    int fd, err;

    if (!*named.path.s)
        return 0;
    err = pfs_dump_open_named(v->dump, outer_dir_fd, &named, &fd, &v->script_dir_fd);
    if (named.is_script && fd >= 0 && v->depth < INCLUDES_DEEP && is_first_visit(v, fd))
        f = fdopen(fd, "r");
    v->creates |= named.is_script; /* perhaps in a file whose name is in a variable */
    if (f) {
        v->depth++;
        if ((err = note_script(v, f, s)))
            pfs_context(err, "%s", named.path.s);
        v->depth--;
        fclose(f);
    } else {
        pfs_close_quietly(fd);
    }
    pfs_close_quietly(v->script_dir_fd);
    v->script_dir_fd = outer_dir_fd;
    return err;
}

static int note_command(struct survey *v, const struct pfs_dump_script *s)
{
    const struct pfs_path database = pfs_dump_connects_to(s);

    v->dump->im->is_cluster_dump |= strcmp(database.s, "template1") == 0;
    if (*database.s)
        v->database = database;
    else if (!pfs_dump_has(s, 1, "restrict") && !pfs_dump_has(s, 1, "unrestrict") &&
             !pfs_dump_has(s, 1, "encoding SQL_ASCII"))
        v->dump->source->needs_psql = true;
    return v->dump->source->decoder ? note_named(v, s) : 0;
}

static int note_created(struct survey *v, const struct pfs_dump_script *s)
{
    struct pfs_dump *d = v->dump;
    const struct pfs_path extension = pfs_dump_created(s, "EXTENSION");
    const struct pfs_path schema = pfs_dump_created(s, "SCHEMA");

    note_encoding(v, s);
    d->n_relations += pfs_dump_has(s, 1, "TABLE") || pfs_dump_has(s, 1, "SEQUENCE");
    if (*extension.s)
        return put(pfs_dump_is_excluded(d, s) ? v->excluded : d->extensions, extension.s,
                   json_string_nocheck(v->database.s));
    return *schema.s ? put(d->schemas, schema.s, json_true()) : 0;
}

static int note_statement(void *survey, struct pfs_dump_script *s)
{
    struct survey *v = survey;
    int err = 0;

    pfs_progress_waiting(&v->progress, "the check of the dump");
    v->has_marks |= s->has_marks;
    v->has_lone_mark |= s->has_lone_mark;
    v->sql_bytes = pfs_max64(v->sql_bytes, s->read_bytes);
    v->creates |= pfs_dump_has(s, 0, "CREATE");
    if (pfs_dump_has(s, 0, "\\"))
        return note_command(v, s);
    if (pfs_dump_has(s, 0, "CREATE"))
        err = note_created(v, s);
    if (err || pfs_dump_is_excluded(v->dump, s))
        return err;
    err = pfs_dump_adapt_locales(v->dump, s);
    return err ? err : note_roles(v, s);
}

/* A follower copies the schema by itself, so its dump doesn't tell. */
static int ask_server(struct pfs_dump *d)
{
    struct pfs_pg_session *source = d->im->conn;

    d->sources[0].database = pfs_path("postgres");
    int err = pfs_pg_sql_run(source,
                             "select extname from pg_extension "
                             "where extname <> all (string_to_array(concat($1::text), ','))",
                             1, &d->im->excluded_extensions);

    for (int i = 0; !err && i < pfs_pg_sql_rows(source); i++)
        err = put(d->extensions, pfs_pg_sql_value(source, i, 0),
                  json_string_nocheck(pfs_pg_sql_database(source)));
    if (!err)
        err = pfs_pg_sql_run(
            source, "select count(*) from pg_class where relkind in ('r', 'p', 'S')", 0, NULL);
    d->n_relations = err ? 0 : pfs_pg_sql_number(source, 0);
    return err;
}

/* --- the result ------------------------------------------------------------------------------- */

static void warn_of_unknown(const char *kind, const char *list, const json_t *found)
{
    struct pfs_path names = pfs_path("%s", list ? list : "");

    for (char *rest = names.s; rest && *rest;) {
        const char *name = strsep(&rest, ",");

        if (!json_object_get(found, name) && strcmp(name, "public") != 0)
            pfs_notice("warning: the dump has no %s %s to exclude", kind, name);
    }
}

/* pg_dump ignores a schema to exclude that doesn't exist. */
static int warn_of_unknown_on_server(const struct pfs_pg_import *im)
{
    json_t *schemas = json_object();
    int err = pfs_pg_sql_run(im->conn, "select nspname from pg_namespace", 0, NULL);

    for (int i = 0; !err && i < pfs_pg_sql_rows(im->conn); i++)
        err = put(schemas, pfs_pg_sql_value(im->conn, i, 0), json_true());
    if (!err)
        warn_of_unknown("schema", im->excluded_schemas, schemas);
    json_decref(schemas);
    return err;
}

static uint64_t size_of_source(const struct survey *v)
{
    const struct pfs_dump_source *source = v->dump->source;
    struct pfs_pg_session *server = v->dump->im->conn;

    if (source->size_bytes)
        return pfs_max64(source->size_bytes, v->sql_bytes);
    if (source->fd >= 0)
        return pfs_pg_scratch_bytes(pfs_path("/proc/self/fd/%d", source->fd).s);
    if (pfs_pg_sql_runf(server, "select pg_database_size(current_database())"))
        return 0; /* it is only an estimate */
    return pfs_pg_sql_number(server, 0);
}

/* The first file must create something. A later one may have only rows. */
static int check_source(const struct survey *v)
{
    const struct pfs_dump *d = v->dump;
    const struct pfs_pg_import *im = d->im;

    const bool is_first = d->source == d->sources;

    if (is_first && d->n_sources > 1 && !v->creates)
        return pfs_fail(PFS_EINVAL, "it creates nothing: name the file with the schema first");
    if (!v->has_marks && (is_first ? !v->creates : d->source->size_bytes == 0))
        return pfs_fail(PFS_EINVAL, "it is cut short, or isn't a dump: it creates nothing");
    if (d->source->needs_psql &&
        (!d->source->decoder || im->excluded_schemas || im->excluded_extensions || im->locale))
        return pfs_fail(PFS_EINVAL, "it has backslash commands that pg_dump doesn't write, so it "
                                    "can't be adapted: remove them");
    return 0;
}

static int survey_source(struct survey *v)
{
    struct pfs_dump *d = v->dump;
    int err;

    d->source->database = v->database;
    /* A script doesn't tell which database it is from, so its tables are in postgres. */
    d->source->joins_database = d->n_relations > 0 && strcmp(v->database.s, "postgres") == 0;
    v->script_dir_fd = d->source->dir_fd;
    v->has_marks = v->creates = false;
    v->sql_bytes = 0;
    pfs_progress_start(&v->progress, true);
    err = pfs_dump_read(d, true, note_statement, v);
    pfs_progress_clear(&v->progress);
    if (err)
        return err;
    d->least_bytes += size_of_source(v);
    d->is_all_by_pg_dump &= v->has_marks && !d->source->needs_psql;
    v->lacks_marks |= !v->has_marks;
    return check_source(v);
}

static int survey_sources(struct pfs_dump *d)
{
    const struct pfs_pg_import *im = d->im;
    struct survey v = {.dump = d,
                       .database = {"postgres"},
                       .own_roles = json_object(),
                       .excluded = json_object(),
                       .included = json_object()};
    int err = 0;

    d->is_all_by_pg_dump = true;
    for (size_t i = 0; !err && i < d->n_sources; i++) {
        d->source = &d->sources[i];
        err = survey_source(&v);
    }
    note_names_of_roles(d);
    if (!err)
        d->source = NULL;
    if (!err && (v.lacks_marks || v.has_lone_mark))
        pfs_notice("warning: without pg_dump's comments%s, a dump that was truncated between two "
                   "statements looks complete",
                   v.lacks_marks ? "" : " in pairs");
    if (!err)
        warn_of_unknown("extension", im->excluded_extensions, v.excluded);
    if (!err && !im->conn)
        warn_of_unknown("schema", im->excluded_schemas, d->schemas);
    else if (!err && im->excluded_schemas)
        err = warn_of_unknown_on_server(im);
    json_decref(v.own_roles);
    json_decref(v.excluded);
    json_decref(v.included);
    return err;
}

/* Their statements will fail and be listed. The server wouldn't start if it had to preload one. */
static void forget_missing_extensions(struct pfs_dump *d)
{
    const char *name;
    json_t *database;
    void *next;

    json_object_foreach_safe(d->extensions, next, name, database) {
        json_t *one = json_pack("{s:O}", name, database);

        if (pfs_pg_check_extension_names(&d->im->from, one, false))
            json_object_del(d->extensions, name);
        json_decref(one);
    }
}

int pfs_dump_survey(struct pfs_dump *d)
{
    const int err = d->im->fill ? ask_server(d) : survey_sources(d);

    if (!err && d->im->keeps_going)
        forget_missing_extensions(d);
    return err ? err : pfs_pg_check_extension_names(&d->im->from, d->extensions, !d->target);
}
