/* Fits a dump's statements to a new cluster, which may be older than the dump, and must reach
 * neither the source's publishers nor its directories. The user is told what the copy lacks. */
#include <langinfo.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>

#include "base/notice.h"
#include "pg/config/prerequisites.h"
#include "pg/import/dump.h"

struct pfs_path pfs_dump_created(const struct pfs_dump_script *s, const char *kind)
{
    if (!pfs_dump_has(s, 0, "CREATE") || !pfs_dump_has(s, 1, kind))
        return (struct pfs_path){""};
    return pfs_dump_value(s, pfs_dump_has(s, 2, "IF NOT EXISTS") ? 5 : 2);
}

/* pg_dump writes an unusual name as: \connect -reuse-previous=on "dbname='it\'s'" */
struct pfs_path pfs_dump_connects_to(const struct pfs_dump_script *s)
{
    struct pfs_path name = {""};

    if (!pfs_dump_has(s, 0, "\\ connect ?") && !pfs_dump_has(s, 0, "\\ c ?"))
        return name;
    const struct pfs_path last = pfs_dump_value(s, s->n_tokens - 1);

    if (strncmp(last.s, "dbname='", 8) != 0)
        return s->n_tokens == 3 ? last : name;
    for (size_t at = 8, n = 0; last.s[at] && last.s[at] != '\''; at++) {
        at += last.s[at] == '\\' && last.s[at + 1];
        name.s[n++] = last.s[at];
    }
    return name;
}

bool pfs_dump_is_utf8(const char *encoding)
{
    return !*encoding || !strcasecmp(encoding, "UTF8") || !strcasecmp(encoding, "UTF-8") ||
           !strcasecmp(encoding, "UNICODE");
}

/* --- what is left out ------------------------------------------------------------------------- */

/* The position of the name, if the statement is about an object of this kind; otherwise 0. */
static size_t subject_of(const struct pfs_dump_script *s, const char *kind)
{
    size_t i = 0;

    if (pfs_dump_has(s, 0, "CREATE") || pfs_dump_has(s, 0, "ALTER"))
        i = 1;
    for (const char *const *verb = PFS_ARGS("COMMENT", "GRANT", "REVOKE", "SECURITY"); *verb;
         verb++)
        if (pfs_dump_has(s, 0, *verb))
            i = pfs_dump_after(s, "ON");
    if (!i || !pfs_dump_has(s, i, kind))
        return 0;
    return i + (pfs_dump_has(s, i + 1, "IF NOT EXISTS") ? 4 : 1);
}

static bool is_listed(const char *list, const struct pfs_dump_script *s, size_t i)
{
    return list && i &&
           strstr(pfs_path(",%s,", list).s, pfs_path(",%s,", pfs_dump_value(s, i).s).s);
}

/* The first qualified name in a statement is that of its object, if that has a schema. */
bool pfs_dump_is_excluded(const struct pfs_dump *d, const struct pfs_dump_script *s)
{
    const char *schemas = d->im->excluded_schemas;
    const size_t qualified = schemas ? pfs_dump_after(s, "? .") : 0;

    if (qualified && !pfs_dump_has(s, 1, "EVENT") && is_listed(schemas, s, qualified - 2))
        return true;
    return is_listed(schemas, s, subject_of(s, "SCHEMA")) ||
           is_listed(d->im->excluded_extensions, s, subject_of(s, "EXTENSION"));
}

/* --clean begins by removing what a new cluster doesn't have. It replaces some views by dummies. */
static bool is_cleaning(struct pfs_dump *d, const struct pfs_dump_script *s)
{
    if (pfs_dump_has(s, 0, "DROP DATABASE"))
        return true;
    if (d->has_created)
        return false;
    if (pfs_dump_has(s, 0, "CREATE OR REPLACE VIEW") && pfs_dump_after(s, "SELECT NULL :"))
        return true;
    d->has_created = pfs_dump_has(s, 0, "CREATE") && !pfs_dump_has(s, 1, "ROLE") &&
                     !pfs_dump_has(s, 1, "TABLESPACE");
    if (pfs_dump_has(s, 0, "ALTER"))
        return pfs_dump_after(s, "DROP") || pfs_dump_after(s, "IS_TEMPLATE");
    return pfs_dump_has(s, 0, "DROP") || pfs_dump_has(s, 0, "SELECT pg_catalog . lo_unlink");
}

/* initdb has made the schema and the role, and statistics are collected after the load. */
static bool is_needless(const struct pfs_dump *d, const struct pfs_dump_script *s)
{
    if (pfs_dump_has(s, 0, "CREATE ROLE") || pfs_dump_has(s, 0, "ALTER ROLE ? WITH"))
        return strcmp(pfs_dump_value(s, 2).s, d->superuser.name) == 0;
    return strcmp(pfs_dump_created(s, "SCHEMA").s, "public") == 0 ||
           pfs_dump_has(s, 0, "SET transaction_timeout") ||
           pfs_dump_has(s, 0, "SELECT * FROM pg_catalog . pg_restore_relation_stats") ||
           pfs_dump_has(s, 0, "SELECT * FROM pg_catalog . pg_restore_attribute_stats");
}

/* A plain dump keeps its publications, as it does with psql. */
static bool omits_replication(struct pfs_dump *d, const struct pfs_dump_script *s)
{
    if (!subject_of(s, "SUBSCRIPTION") && (d->source->decoder || !subject_of(s, "PUBLICATION")))
        return false;
    pfs_progress_clear(&d->progress);
    if (pfs_dump_has(s, 0, "CREATE"))
        pfs_notice("left out, since this is a copy: %s %s", pfs_dump_value(s, 1).s,
                   pfs_dump_value(s, 2).s);
    return true;
}

/* Remove a clause of n tokens. Returns whether it was there. */
static bool erase(struct pfs_dump_script *s, const char *clause, size_t n)
{
    const size_t end = pfs_dump_after(s, clause);

    if (end)
        pfs_dump_erase(s, end - n, n);
    return end != 0;
}

static bool omits_tablespace(struct pfs_dump *d, struct pfs_dump_script *s)
{
    const bool omits = subject_of(s, "TABLESPACE") ||
                       (pfs_dump_has(s, 0, "SET default_tablespace") && !pfs_dump_has(s, 3, "''"));
    const bool had_clause = pfs_dump_has(s, 0, "CREATE DATABASE") && erase(s, "TABLESPACE = ?", 3);

    if ((omits || had_clause) && !d->has_told_tablespaces) {
        pfs_progress_clear(&d->progress);
        pfs_notice("the dump's tablespaces are merged into the default one");
        d->has_told_tablespaces = true;
    }
    return omits;
}

/* --- what is changed -------------------------------------------------------------------------- */

/* Whether token i names a locale of the C library, or a collation that initdb makes of one. */
static bool is_locale_option(const struct pfs_dump_script *s, size_t i)
{
    if (!pfs_dump_has(s, 1, "DATABASE") &&
        !(pfs_dump_has(s, 1, "COLLATION") && pfs_dump_after(s, "provider = libc")))
        return false;
    return pfs_dump_has(s, i - 2, "LOCALE =") || pfs_dump_has(s, i - 2, "LC_COLLATE =") ||
           pfs_dump_has(s, i - 2, "LC_CTYPE =");
}

static bool is_missing_collation(const struct pfs_dump_script *s, size_t i)
{
    const bool is_qualified = pfs_dump_has(s, i - 3, "COLLATE pg_catalog .") ||
                              pfs_dump_has(s, i - 3, "COLLATE \"pg_catalog\" .");

    if (!is_qualified && !pfs_dump_has(s, i - 1, "COLLATE"))
        return false;
    const struct pfs_path name = pfs_dump_value(s, i);
    char country[3];

    return sscanf(name.s, "%*3[a-z]_%2[A-Z]", country) == 1 && !pfs_pg_has_locale(name.s) &&
           !pfs_pg_has_locale(pfs_path("%s.utf8", name.s).s);
}

/* A locale for UTF-8 doesn't fit a database in another encoding. C fits all, and sorts as C.UTF-8
 * does. */
static const char *fitting_locale(const struct pfs_dump_script *s, const char *locale)
{
    const size_t stated = pfs_dump_after(s, "ENCODING =");
    const struct pfs_path encoding =
        stated ? pfs_dump_value(s, stated) : pfs_path("%s", s->encoding);
    const locale_t loaded = newlocale(LC_CTYPE_MASK, locale, (locale_t)0);
    const bool is_for_utf8 = loaded && strcmp(nl_langinfo_l(CODESET, loaded), "UTF-8") == 0;

    if (loaded)
        freelocale(loaded);
    return is_for_utf8 && !pfs_dump_is_utf8(encoding.s) ? "C" : locale;
}

int pfs_dump_adapt_locales(const struct pfs_dump *d, struct pfs_dump_script *s)
{
    const char *other = d->im->locale;
    int err = 0;

    if (d->target && pfs_dump_has(s, 0, "CREATE DATABASE")) /* it has its locale already */
        return 0;
    for (size_t i = 3; !err && i < s->n_tokens && pfs_dump_has(s, 0, "CREATE"); i++) {
        const bool is_option = is_locale_option(s, i);

        if (is_option ? pfs_pg_has_locale(pfs_dump_value(s, i).s) : !is_missing_collation(s, i))
            continue;
        if (!other)
            return pfs_pg_lacks_locale(pfs_dump_value(s, i).s, !d->im->fill && !d->target);
        err = pfs_dump_replace(
            s, i, is_option ? pfs_path("'%s'", fitting_locale(s, other)).s : "\"default\"");
    }
    return err;
}

/* Only the first superuser may be named as the grantor of any role, and its name may differ here.
 * The other clauses say what older versions do anyway, or what they don't have. */
static void erase_clauses(const struct pfs_dump *d, struct pfs_dump_script *s)
{
    const int version = atoi(d->im->transfer.to.version);

    if (version < 15 && pfs_dump_has(s, 0, "CREATE DATABASE"))
        erase(s, "LOCALE_PROVIDER = libc", 3);
    if (!pfs_dump_has(s, 0, "GRANT") && !pfs_dump_has(s, 0, "REVOKE") &&
        !pfs_dump_has(s, 0, "ALTER DEFAULT PRIVILEGES"))
        return;
    erase(s, "GRANTED BY ?", 3);
    if (version < 16 && !erase(s, ", INHERIT TRUE", 3))
        erase(s, "WITH INHERIT TRUE", 3);
    if (version < 17)
        erase(s, ", MAINTAIN", 2);
}

/* The target gets the settings and privileges of the dump's database, but keeps its name and its
 * owner. Returns 1 if the statement is to be run, or 0. */
static int retarget(struct pfs_dump *d, struct pfs_dump_script *s)
{
    const size_t i = pfs_dump_has(s, 0, "ALTER ROLE ? IN DATABASE")
                         ? pfs_dump_after(s, "IN DATABASE")
                         : subject_of(s, "DATABASE");
    const struct pfs_path name = i ? pfs_dump_value(s, i) : pfs_dump_connects_to(s);

    if (!*name.s)
        return 1;
    if (!*d->replaced.s)
        d->replaced = name;
    if (strcmp(name.s, d->replaced.s) != 0)
        return pfs_fail(PFS_EINVAL,
                        "it has several databases, such as %s and %s: dump each one with pg_dump",
                        d->replaced.s, name.s);
    if (!i || pfs_dump_has(s, 0, "CREATE") || pfs_dump_has(s, i + 1, "OWNER TO"))
        return 0;
    const int err = pfs_dump_replace(s, i, pfs_pg_quoted_name(d->target->database).s);

    return err ? err : 1;
}

int pfs_dump_adapt(struct pfs_dump *d, struct pfs_dump_script *s)
{
    if (is_cleaning(d, s) || is_needless(d, s) || pfs_dump_is_excluded(d, s) ||
        omits_replication(d, s) || omits_tablespace(d, s))
        return 0;
    erase_clauses(d, s);
    const int err = pfs_dump_adapt_locales(d, s);

    if (err)
        return err;
    return d->target ? retarget(d, s) : 1;
}
