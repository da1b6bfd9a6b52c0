/* Copies and verifies the data that logical decoding leaves out, divided into parts. Each part is a
 * query that must give the same rows on both servers. So one definition finds what differs, checks
 * the copy, and later shows whether the source has changed. */
#include <string.h>

#include "apps/follow/cutover/cutover_impl.h"
#include "base/embed.h"
#include "base/json.h"

PFS_EMBED(cutover_parts_sql, "apps/follow/cutover/unstreamed_parts.sql");
PFS_EMBED(cutover_large_objects_sql, "apps/follow/cutover/large_objects.sql");
PFS_EMBED(cutover_definitions_sql, "apps/follow/cutover/other_definitions.sql");
PFS_EMBED(cutover_publications_sql, "apps/follow/cutover/publications.sql");

static const char passwords_sql[] = "select format('the password of %I', rolname), "
                                    "format('alter role %I password %L', rolname, rolpassword) "
                                    "from pg_authid where rolname !~ '^pg_'";
static const char parameters_sql[] =
    "select 'a privilege on ' || parname, format('grant %s on parameter %I to %s%s', "
    "privilege_type, parname, coalesce(nullif(grantee, 0)::regrole::text, 'public'), "
    "case when is_grantable then ' with grant option' end) "
    "from pg_parameter_acl, aclexplode(paracl) where grantee <> grantor";

enum { NAME, QUERY, KIND, COLUMNS }; /* of unstreamed_parts.sql */

struct carrier {
    struct pfs_cutover *c;
    struct pfs_pg_session *theirs;
    struct pfs_pg_session *ours; /* NULL: only the checksums are wanted */
    json_t *checksums;
};

struct unstreamed_part {
    const char *name, *query;
    int (*carry)(const struct carrier *k, const struct unstreamed_part *p);
    const char *columns; /* of a table or view */
    const char *finding; /* of statements: the kind of finding if one fails */
};

/* --- checksums -------------------------------------------------------------------------------- */

/* A key of JSON must be UTF-8, and a database's names needn't be. */
static struct pfs_path key_of(const char *name)
{
    struct pfs_path key = {""};

    for (const unsigned char *at = (const unsigned char *)name; *at; at++)
        key = *at < 0x80 ? pfs_path("%s%c", key.s, *at) : pfs_path("%s\\x%02x", key.s, *at);
    return key;
}

static int run_checksum(struct pfs_pg_session *s, const char *query)
{
    return pfs_pg_sql_runf(s,
                           "select concat(count(*), ' ', sum(('x' || left(encode(sha256(textsend("
                           "row(part.*)::text)), 'hex'), 16))::bit(64)::int8)) from (%s) part",
                           query);
}

static int note_checksum(const struct carrier *k, const struct unstreamed_part *p,
                         struct pfs_pg_session *s, const char *query)
{
    const int err = run_checksum(s, query);

    if (!err)
        pfs_json_set_text(k->checksums, key_of(p->name).s, pfs_pg_sql_value(s, 0, 0));
    return err;
}

/* Errors: PFS_ECHANGED the part doesn't have the noted checksum here. */
static int compare(const struct carrier *k, const struct unstreamed_part *p)
{
    const char *theirs = pfs_json_string(k->checksums, key_of(p->name).s);
    const int err = run_checksum(k->ours, p->query);

    if (err || strcmp(pfs_pg_sql_value(k->ours, 0, 0), theirs) == 0)
        return err;
    return pfs_fail(PFS_ECHANGED, "the copy differs from the source");
}

/* --- copying ---------------------------------------------------------------------------------- */

static int copy_rows(const struct carrier *k, const char *query, const char *writing)
{
    const int err = pfs_pg_sql_runf(k->theirs, "copy (%s) to stdout", query);

    return err ? err : pfs_pg_sql_copy(k->theirs, k->ours, writing);
}

/* Read a part into a table of carry.sql. Sequences ignore snapshots, so the checksum is taken from
 * what was read. */
static int fetch(const struct carrier *k, const struct unstreamed_part *p, const char *table)
{
    int err = pfs_pg_sql_runf(k->ours, "delete from pg_temp.%s", table);

    if (!err)
        err = copy_rows(k, p->query, pfs_path("copy pg_temp.%s from stdin", table).s);
    return err ? err : note_checksum(k, p, k->ours, pfs_path("table pg_temp.%s", table).s);
}

static int refill(const struct carrier *k, const struct unstreamed_part *p)
{
    enum { WRITING, ENDING };
    int err = pfs_pg_sql_runf(k->ours, "begin");

    if (!err)
        err = pfs_pg_sql_run(k->ours, "select * from pg_temp.begin_refill($1, $2)", 2,
                             PFS_ARGS(p->name, p->columns));
    json_t *steps = pfs_pg_sql_keep(k->ours);

    if (!err)
        err = copy_rows(k, p->query, pfs_pg_kept(steps, 0, WRITING));
    if (!err)
        err = pfs_pg_sql_runf(k->ours, "%s; commit", pfs_pg_kept(steps, 0, ENDING));
    json_decref(steps);
    return err;
}

static int carry_rows(const struct carrier *k, const struct unstreamed_part *p)
{
    int err = note_checksum(k, p, k->theirs, p->query);

    if (!err)
        err = compare(k, p);
    if (err != PFS_ECHANGED)
        return err;
    err = refill(k, p);
    return err ? err : compare(k, p);
}

static int carry_large_objects(const struct carrier *k, const struct unstreamed_part *p)
{
    int err = fetch(k, p, "their_large_objects");

    if (!err)
        err = pfs_pg_sql_run(k->ours, "call pg_temp.match_large_objects($1)", 1, &p->query);
    if (!err)
        err = pfs_pg_sql_runf(k->ours, "table pg_temp.pieces_query");
    if (!err)
        err = copy_rows(k, pfs_pg_sql_value(k->ours, 0, 0),
                        "copy pg_temp.large_object_pieces from stdin");
    return err ? err : compare(k, p);
}

static int carry_statements(const struct carrier *k, const struct unstreamed_part *p)
{
    int err = fetch(k, p, "their_statements");

    if (!err)
        err = pfs_pg_sql_run(k->ours, "select $1::text, pg_temp.match_statements($2)", 2,
                             PFS_ARGS(p->finding, p->query));
    if (!err)
        pfs_cutover_report_findings(k->c, k->ours);
    return err;
}

/* --- all parts -------------------------------------------------------------------------------- */

static int visit(const struct carrier *k, struct unstreamed_part p)
{
    int err = k->ours ? p.carry(k, &p) : note_checksum(k, &p, k->theirs, p.query);

    if (!err && k->ours) /* this releases the part's locks */
        err = pfs_pg_sql_runf(k->theirs, "rollback to unlocked");
    return err ? pfs_context(err, "%s", p.name) : 0;
}

static int visit_data(const struct carrier *k)
{
    int err = pfs_pg_sql_runf(k->theirs, "%s %s", pfs_scope_sql, cutover_parts_sql);
    json_t *parts = pfs_pg_sql_keep(k->theirs);

    for (size_t i = 0; !err && i < json_array_size(parts); i++) {
        const bool has_rows = strcmp(pfs_pg_kept(parts, i, KIND), "rows") == 0;

        err = visit(k, (struct unstreamed_part){.name = pfs_pg_kept(parts, i, NAME),
                                                .query = pfs_pg_kept(parts, i, QUERY),
                                                .carry = has_rows ? carry_rows : carry_statements,
                                                .columns = pfs_pg_kept(parts, i, COLUMNS),
                                                .finding = "data"});
    }
    json_decref(parts);
    if (err)
        return err;
    return visit(k, (struct unstreamed_part){"large objects", cutover_large_objects_sql,
                                             .carry = carry_large_objects});
}

static int visit_statements(const struct carrier *k, const char *name, const char *query,
                            const char *finding)
{
    return visit(k, (struct unstreamed_part){name, query, carry_statements, .finding = finding});
}

static int visit_definitions(const struct carrier *k)
{
    int err = pfs_pg_sql_runf(k->theirs, "select has_table_privilege('pg_authid', 'select')");

    if (!err && pfs_pg_sql_is_true(k->theirs, 0))
        err = visit_statements(k, "passwords", passwords_sql, "passwords");
    if (!err && pfs_pg_sql_version(k->theirs) >= 15)
        err = visit_statements(k, "privileges on parameters", parameters_sql, "definitions");
    if (!err)
        err = visit_statements(k, "publications", cutover_publications_sql, "replication");
    if (!err)
        err = visit_statements(k, "roles or privileges", cutover_definitions_sql, "definitions");
    return err;
}

int pfs_unstreamed_carry(struct pfs_cutover *c, struct pfs_pg_session *local, json_t *checksums)
{
    struct pfs_source_reader reader = {0};
    int err = pfs_source_reader_open(&c->scope, NULL, &reader);
    const struct carrier k = {c, reader.db.sql, local, checksums};

    if (!err)
        err = pfs_pg_sql_runf(k.theirs, "savepoint unlocked");
    if (!err)
        err = visit_data(&k);
    if (!err)
        err = pfs_pg_sql_runf(local, "begin");
    if (!err)
        err = visit_definitions(&k);
    err = pfs_source_reader_close(&reader, err);
    if (!err)
        err = pfs_pg_sql_run(local, "select 'note', pg_temp.admit_clients($1)", 1,
                             PFS_ARGS(c->passwords));
    if (err)
        return err;
    pfs_cutover_report_findings(c, local);
    return pfs_cutover_verdict(c);
}

int pfs_unstreamed_checksums(struct pfs_pg_session *source, json_t *checksums)
{
    const struct carrier k = {.theirs = source, .checksums = checksums};
    const int err = visit_data(&k);

    return err ? err : visit_definitions(&k);
}
