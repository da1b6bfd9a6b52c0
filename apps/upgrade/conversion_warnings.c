/* Shows the warnings of a pg_upgrade that has succeeded. They are mixed with its progress, and
 * refer to files that are deleted with the conversion's directory. So this shows all output that
 * isn't known to be routine, with the contents of those files in place of their names. */
#include <regex.h>
#include <stdlib.h>
#include <string.h>

#include "apps/upgrade/conversion_impl.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "pg/cluster/run_tool.h"

/* What follows is advice on statistics and on the old cluster, which pagefs sees to. */
#define LAST_STEP "\nUpgrade Complete\n"
/* Steps that have succeeded, titles, and remarks on the old cluster's directory. */
#define ROUTINE                                                                                    \
    " ok$|^-*$|^Performing |^If pg_upgrade fails after|^new cluster before continuing|"            \
    "^If you want to start the old cluster|^the \"\\.old\" suffix|^Because \"link\" mode|"         \
    "^started once the new cluster|new data directory should not be inside"
#define FILE_NAME "^ +.*\\.(txt|sql)$"

/* Run a program as the owner of the cluster, and append its output. grep fails if it finds
 * nothing, so the exit status doesn't count. */
static int append_output(const struct pfs_converter *v, const char *const *args, FILE *to)
{
    struct pfs_child child = {.args = args, .out = PFS_CHILD_CAPTURE};
    int err = pfs_pg_tool_start(&v->old, &child);

    if (err || (err = pfs_child_wait(&child)))
        return err;
    fputs(child.out_text, to);
    pfs_child_release(&child);
    return 0;
}

static bool matches(const char *line, const char *pattern)
{
    regex_t compiled;

    if (regcomp(&compiled, pattern, REG_EXTENDED | REG_NOSUB) != 0)
        return false;
    const bool is_match = regexec(&compiled, line, 0, NULL, 0) == 0;

    regfree(&compiled);
    return is_match;
}

static int append_warnings(const struct pfs_converter *v, char *output, FILE *to)
{
    char *end = strstr(output, LAST_STEP);
    int err = 0;

    if (end)
        *end = '\0';
    while (!err && output) {
        const char *line = strsep(&output, "\n");

        if (matches(line, FILE_NAME))
            err = append_output(
                v, PFS_ARGS("env", "-C", v->work.s, "sed", "s/^/    /", line + strspn(line, " ")),
                to);
        else if (!matches(line, ROUTINE))
            fprintf(to, "%s\n", line);
    }
    return err;
}

/* pg_dump, pg_restore and psql write to logs. The servers' log repeats what they were told. */
static int append_logged_warnings(const struct pfs_converter *v, FILE *to)
{
    return append_output(v,
                         PFS_ARGS("grep", "-arhE", "--include=pg_upgrade_dump_*.log",
                                  "--include=pg_upgrade_utility.log",
                                  "warning: |WARNING:  ", v->work.s),
                         to);
}

int pfs_conversion_show_warnings(const struct pfs_converter *v)
{
    const struct pfs_path path = pfs_path("%s/" PFS_CONVERSION_OUTPUT, v->work.s);
    struct pfs_child output = {.args = PFS_ARGS("cat", path.s), .out = PFS_CHILD_CAPTURE};
    char *text = NULL;
    size_t len;
    FILE *warnings = open_memstream(&text, &len);

    if (!warnings)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    int err = pfs_pg_tool_start(&v->old, &output);

    if (!err)
        err = pfs_pg_tool_wait(&output);
    if (!err)
        err = append_warnings(v, output.out_text, warnings);
    if (!err)
        err = append_logged_warnings(v, warnings);
    if (fclose(warnings) != 0 && !err)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        pfs_pg_tool_show_warnings("pg_upgrade", text);
    free(text);
    pfs_child_release(&output);
    return err;
}

/* The parser has changed by Postgres 17, and the stemmers in 18 and 19. */
int pfs_conversion_show_stored_lexemes(struct pfs_pg_session *s)
{
    const int err =
        pfs_pg_sql(s,
                   "select format('%s.%I', attrelid::regclass, attname) "
                   "from pg_attribute join pg_class c on c.oid = attrelid "
                   "where atttypid = 'tsvector'::regtype and relkind in ('r', 'p', 'm') and not "
                   "relispartition "
                   "and current_setting('server_version_num')::int >= 170000 order by 1",
                   NULL, NULL, 0);

    for (int i = 0; !err && i < pfs_pg_sql_rows(s); i++)
        pfs_notice(
            "warning: the column %s in %s keeps its values, but Postgres %d derives other "
            "lexemes from some words. Compute it again afterwards, or searches may miss rows.",
            pfs_shown(pfs_pg_sql_value(s, i, 0)), pfs_shown(pfs_pg_sql_database(s)),
            pfs_pg_sql_version(s));
    return err;
}
