#include "pg/policy/subscriptions.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/embed.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "pg/cluster/database_files.h"
#include "pg/cluster/owner.h"
#include "pg/config/config_values.h"
#include "pg/process/single_user.h"

#define SUBSCRIPTION_OID 6100

/* --- statements; each is one line ------------------------------------------------------------- */

/* libpq refuses the port before it tries any host. Fields follow, separated by colons; the first is
 * the old string in hexadecimal. They are the password because the old string may have one, and
 * because Postgres 16 demands one from owners who aren't superusers. */
#define DEAD_END         "'port=disconnected-by-pagefs password=:'"
#define IS_DEAD(column)  "strpos(" column ", " DEAD_END ") = 1"
#define WRAP(column)     DEAD_END " || encode(textsend(" column "), 'hex') || ':'"
#define FIELD(column, n) "split_part(" column ", ':', " #n " + 1)"
#define UNWRAP(column)   "convert_from(decode(" FIELD(column, 1) ", 'hex'), getdatabaseencoding())"

/* Whoever owns the schema could put tables of the same names in its place, with triggers. */
#define IF_PGLOGICAL(statements)                                                                   \
    "do $$ begin if not exists (select from pg_extension where extname = 'pglogical') "            \
    "then return; end if; "                                                                        \
    "if (select count(*) from pg_class join pg_roles r on r.oid = relowner where rolsuper and "    \
    "pg_class.oid in ('pglogical.subscription'::regclass, 'pglogical.node_interface'::regclass)) " \
    "< 2 then raise 'the tables of pglogical in database % must belong to a superuser', "          \
    "current_database(); end if; " statements " end $$\n"

/* clang-format off */

/* pg_subscription is shared by all databases. Without a slot, DROP SUBSCRIPTION succeeds even if it
 * can't connect. */
static const char disconnect_built_in[] =
    "update pg_subscription set subenabled = false, subslotname = null, "
    "subconninfo = " WRAP("subconninfo") " || subenabled || ':' || coalesce(subslotname, '') "
    "where not " IS_DEAD("subconninfo") "\n";

/* A slot that the user has named since then stays. */
static const char reconnect_built_in[] =
    "update pg_subscription set subconninfo = " UNWRAP("subconninfo") ", "
    "subenabled = case when subslotname is null then " FIELD("subconninfo", 2) " = 'true' "
    "else subenabled end, "
    "subslotname = coalesce(subslotname, nullif(" FIELD("subconninfo", 3) ", '')::name) "
    "where " IS_DEAD("subconninfo") "\n";

/* Since Postgres 19, a subscription may name a foreign server instead of a connection string. While
 * it is disconnected, a string with the server's OID stands in. pg_depend keeps that server. */
#define SERVER "'pagefs-server:'"
static const char servers_to_strings[] =
    "update pg_subscription set subconninfo = " SERVER " || subserver, subserver = 0 "
    "where subserver <> 0\n";
static const char strings_to_servers[] =
    "update pg_subscription set subserver = " FIELD("subconninfo", 1) "::oid, subconninfo = null "
    "where strpos(subconninfo, " SERVER ") = 1\n";

/* The local node counts, too: its string leads to the original, and a new subscription would copy
 * its tables to there. Each interface notes the subscriptions that were enabled. */
static const char disconnect_pglogical[] = IF_PGLOGICAL(
    "update pglogical.node_interface set if_dsn = " WRAP("if_dsn") " || array(select sub_id "
    "from pglogical.subscription where sub_enabled and sub_origin_if = if_id)::text "
    "where not " IS_DEAD("if_dsn") "; "
    "update pglogical.subscription set sub_enabled = false where sub_enabled;");

static const char reconnect_pglogical[] = IF_PGLOGICAL(
    "update pglogical.subscription set sub_enabled = true from pglogical.node_interface "
    "where sub_origin_if = if_id and case when " IS_DEAD("if_dsn") " "
    "then sub_id = any (" FIELD("if_dsn", 2) "::oid[]) end; "
    "update pglogical.node_interface set if_dsn = " UNWRAP("if_dsn") " "
    "where " IS_DEAD("if_dsn") ";");

#define DISABLED "disabled:"
static const char disable_built_in[] =
    "update pg_subscription set subenabled = false where subenabled "
    "returning '" DISABLED "' || oid || ':' || encode(namesend(subname), 'hex')\n";

static const char disable_pglogical[] = IF_PGLOGICAL(
    "update pglogical.subscription set sub_enabled = false where sub_enabled;");

/* clang-format on */

/* Those whose subscriptions are about to be disconnected. */
#define SUBSCRIBER "subscriber:"
static const char list_subscribers[] =
    "select '" SUBSCRIBER "' || oid || ':' || encode(namesend(datname), 'hex') from pg_database "
    "where oid in (select subdbid from pg_subscription where not " IS_DEAD("subconninfo") ")\n";

PFS_EMBED(pfs_advance_sequences, "pg/policy/advance_sequences.sql");

/* --- running them ----------------------------------------------------------------------------- */

static bool may_have_pglogical(const struct pfs_pg_cluster *c, const char *dir)
{
    return pfs_pg_database_may_have_extension(c, dir, "pglogical");
}

/* Run `shared` once, and `each` in every database with pglogical. Either may be "". Then advance
 * the sequences of any subscribers that `shared` has listed. */
static int run_everywhere(const struct pfs_pg_single *j, const char *shared, const char *each)
{
    const struct pfs_path advance = pfs_pg_single_line(pfs_advance_sequences);
    char *output = NULL, name[PFS_PG_NAME_BYTES];
    int err = pfs_pg_single_everywhere(j, shared, each, may_have_pglogical, &output);

    for (const char *at = output; !err && pfs_pg_single_next(&at, SUBSCRIBER, name);)
        err = pfs_pg_single_run(j, name, advance.s, NULL);
    free(output);
    return err;
}

/* --- whether there are any -------------------------------------------------------------------- */

/* The number of the file of pg_subscription, which VACUUM FULL changes; 0: unknown. The map has
 * pairs of u32, a table's oid and that number. */
static uint32_t catalog_file(const char *global)
{
    uint32_t pair[2], number = 0;
    FILE *f;

    if (pfs_pg_read_as_owner(global, "pg_filenode.map", &f))
        return 0;
    for (unsigned i = 0; i <= 64 && !number && fread(pair, sizeof(pair), 1, f) == 1; i++)
        number = pair[0] == SUBSCRIPTION_OID ? pair[1] : 0;
    fclose(f);
    return number;
}

bool pfs_pg_subscriptions_are_stored(const struct pfs_pg_cluster *c)
{
    const struct pfs_path global = pfs_path("%s/global", c->data);
    struct stat st;
    bool empty;

    if (atoi(c->version) < 10)
        return false;
    pfs_pg_owner_begin(c);
    empty = stat(pfs_path("%s/%u", global.s, catalog_file(global.s)).s, &st) == 0 && !st.st_size;
    pfs_pg_owner_end();
    return !empty;
}

bool pfs_pg_subscriptions_may_exist(const struct pfs_pg_cluster *c)
{
    return pfs_pg_subscriptions_are_stored(c) || pfs_pg_any_database(c, may_have_pglogical);
}

/* Postgres extends a table's file before it logs a row there, and a branch has all writes in their
 * order. So an empty file means no rows, unless the WAL is from a server that was further on. */
static bool may_have_built_in(const struct pfs_pg_cluster *c)
{
    bool recovers, is_backup;
    const bool is_behind = pfs_check_exists(c->data, "recovery.signal", &recovers) || recovers ||
                           pfs_check_exists(c->data, "backup_label", &is_backup) || is_backup;

    return pfs_pg_subscriptions_are_stored(c) ||
           (is_behind && atoi(c->version) >= 10 && !c->sandbox.is_token);
}

unsigned pfs_pg_subscription_kinds(const struct pfs_pg_settings *s)
{
    const char *libraries = pfs_pg_settings_find(s, "shared_preload_libraries");

    return PFS_PG_BUILT_IN | (libraries && strstr(libraries, "pglogical") ? PFS_PG_PGLOGICAL : 0U);
}

/* --- there and back --------------------------------------------------------------------------- */

static bool has_servers(const struct pfs_pg_cluster *c)
{
    return atoi(c->version) >= 19;
}

int pfs_pg_subscriptions_disconnect(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                                    unsigned kinds)
{
    const struct pfs_pg_single j = {
        c, s, "the original's subscriptions could not be disconnected; Postgres said:"};
    const bool built_in = (kinds & PFS_PG_BUILT_IN) && may_have_built_in(c);
    const bool pglogical = kinds & PFS_PG_PGLOGICAL;
    int err = built_in ? pfs_pg_append_as_owner(c, PFS_PG_DISCONNECTED, "") : 0;

    if (!err && pglogical)
        err = pfs_pg_append_as_owner(c, PFS_PG_DISCONNECTED_PGLOGICAL, "");
    if (!err && (built_in || pglogical))
        err = run_everywhere(&j,
                             built_in ? pfs_path("%s%s%s", has_servers(c) ? servers_to_strings : "",
                                                 list_subscribers, disconnect_built_in)
                                            .s
                                      : "",
                             pglogical ? disconnect_pglogical : "");
    if (!err && built_in && !may_have_built_in(c)) /* the recovery has brought none */
        err = pfs_pg_remove_as_owner(c, PFS_PG_DISCONNECTED);
    return err;
}

bool pfs_pg_subscriptions_are_disconnected(const char *data)
{
    return pfs_exists(data, PFS_PG_DISCONNECTED) || pfs_exists(data, PFS_PG_DISCONNECTED_PGLOGICAL);
}

int pfs_pg_subscriptions_reconnect(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s)
{
    const struct pfs_pg_single j = {
        c, s,
        "the subscriptions could not be reconnected (to do without them, "
        "remove " PFS_PG_DISCONNECTED "* from the data directory); Postgres said:"};
    bool built_in, pglogical;
    int err;

    if ((err = pfs_check_exists(c->data, PFS_PG_DISCONNECTED, &built_in)) ||
        (err = pfs_check_exists(c->data, PFS_PG_DISCONNECTED_PGLOGICAL, &pglogical)) ||
        (!built_in && !pglogical))
        return err;
    err = run_everywhere(
        &j, pfs_path("%s%s", reconnect_built_in, has_servers(c) ? strings_to_servers : "").s,
        pglogical ? reconnect_pglogical : "");
    if (!err)
        err = pfs_pg_remove_as_owner(c, PFS_PG_DISCONNECTED);
    return err ? err : pfs_pg_remove_as_owner(c, PFS_PG_DISCONNECTED_PGLOGICAL);
}

static int find_kinds(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                      unsigned *kinds)
{
    json_t *values = NULL;
    const int err = pfs_pg_values_read(c, s, &values);

    *kinds = pfs_pg_subscriptions_are_stored(c) ? PFS_PG_BUILT_IN : 0;
    if (!err && strstr(pfs_pg_value(values, "shared_preload_libraries", ""), "pglogical"))
        *kinds |= PFS_PG_PGLOGICAL;
    json_decref(values);
    return err;
}

int pfs_pg_subscriptions_disable(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                                 unsigned *disabled)
{
    const struct pfs_pg_single j = {c, s,
                                    "the subscriptions could not be disabled; Postgres said:"};
    char *output = NULL, name[PFS_PG_NAME_BYTES];
    unsigned kinds;
    int err = find_kinds(c, s, &kinds);

    *disabled = kinds & PFS_PG_PGLOGICAL;
    if (!err && (kinds & PFS_PG_BUILT_IN))
        err = pfs_pg_single_everywhere(&j, disable_built_in, "", NULL, &output);
    for (const char *at = output; !err && pfs_pg_single_next(&at, DISABLED, name);) {
        pfs_notice("disabling the subscription %s", pfs_shown(name));
        *disabled |= PFS_PG_BUILT_IN;
    }
    free(output);
    return err || !(kinds & PFS_PG_PGLOGICAL) ? err : run_everywhere(&j, "", disable_pglogical);
}
