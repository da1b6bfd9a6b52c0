#include "apps/rehearse/policy.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/project_conf.h"
#include "base/timetext.h"

#define NS_PER_MS 1000000

const char *pfs_hazard_rule_name(enum pfs_hazard_rule rule)
{
    static const char *const names[] = {[PFS_RULE_FAILED_STATEMENT] = "failed-statement",
                                        [PFS_RULE_DATA_LOSS] = "data-loss",
                                        [PFS_RULE_OVERWRITTEN] = "overwritten",
                                        [PFS_RULE_BREAKS_APPLICATION] = "breaks-application",
                                        [PFS_RULE_DISAPPEARED] = "disappeared",
                                        [PFS_RULE_MISSING_INDEX] = "missing-index",
                                        [PFS_RULE_LONG_LOCK] = "long-lock",
                                        [PFS_RULE_MANY_ROWS] = "many-rows",
                                        [PFS_RULE_LOCK_TIMEOUT] = "lock-timeout",
                                        [PFS_RULE_LOCK_ORDER] = "lock-order"};

    return names[rule];
}

bool pfs_hazard_rule_is_basic(enum pfs_hazard_rule rule)
{
    return rule == PFS_RULE_FAILED_STATEMENT || rule == PFS_RULE_DATA_LOSS ||
           rule == PFS_RULE_OVERWRITTEN;
}

const char *pfs_finding_severity_name(enum pfs_finding_severity severity)
{
    static const char *const names[] = {[PFS_SEVERITY_ERROR] = "error",
                                        [PFS_SEVERITY_WARNING] = "warning",
                                        [PFS_SEVERITY_NOTE] = "note"};

    return names[severity];
}

/* --- tables ----------------------------------------------------------------------------------- */

/* The file's syntax removes the quotes around a value, so names are compared without quotes. */
static struct pfs_path without_quotes(const char *name)
{
    struct pfs_path bare = {""};

    for (char *to = bare.s; *name && to < bare.s + sizeof(bare.s) - 1; name++)
        if (*name != '"')
            *to++ = *name;
    return bare;
}

static bool matches(const char *pattern, const struct pfs_table_facts *t)
{
    const struct pfs_path wanted = pfs_path("%s%s", strchr(pattern, '.') ? "" : "public.", pattern);

    return fnmatch(without_quotes(wanted.s).s, without_quotes(t->known_as).s, 0) == 0;
}

bool pfs_policy_lists(const struct pfs_table_pattern *patterns, const struct pfs_table_facts *t)
{
    for (const struct pfs_table_pattern *p = patterns; t && p; p = p->next)
        if (matches(p->text, t) || matches(p->text, pfs_whole_table(t)))
            return true;
    return false;
}

bool pfs_policy_is_unused(const struct pfs_rehearsal_policy *p, const struct pfs_table_facts *t)
{
    return pfs_policy_lists(p->unused_tables, t) && t->production_writes.n == 0;
}

/* --- the section ------------------------------------------------------------------------------ */

struct policy_reader {
    struct pfs_rehearsal_policy *policy;
    const char *path;
    struct pfs_conf_line line;
    bool has_old_code_runs;
};

static int take_value(struct policy_reader *r, bool is_list, struct pfs_path *value)
{
    const int err = pfs_conf_take_value(&r->line, is_list, value);

    return err || *value->s ? err : pfs_fail(PFS_EINVAL, "a value is missing");
}

/* After a merge, either of two lines could be the one that is meant. */
static int take_only_value(struct policy_reader *r, bool *is_set, struct pfs_path *value)
{
    if (*is_set)
        return pfs_fail(PFS_EINVAL, "an earlier line has it already");
    *is_set = true;
    return take_value(r, false, value);
}

/* As in Postgres, a number alone means milliseconds. */
static int read_lock_timeout(struct policy_reader *r)
{
    struct pfs_count *ms = &r->policy->lock_timeout_ms;
    struct pfs_path value;
    uint64_t ns = 0;
    const int err = take_only_value(r, &ms->is_known, &value);

    if (err)
        return err;
    if (pfs_duration_parse(value.s, NS_PER_MS, &ns) || ns < NS_PER_MS || ns / NS_PER_MS > INT32_MAX)
        return pfs_fail(PFS_EINVAL, "it must be the time that your deployment sets, such as 500ms");
    ms->n = ns / NS_PER_MS;
    return 0;
}

static int read_old_code_runs(struct policy_reader *r)
{
    struct pfs_path value;
    bool runs = true;
    int err = take_only_value(r, &r->has_old_code_runs, &value);

    if (!err)
        err = pfs_conf_parse_switch(value.s, &runs);
    r->policy->stops_old_code = !runs;
    return err;
}

static int read_tables(struct policy_reader *r, struct pfs_table_pattern **list)
{
    do {
        struct pfs_table_pattern *p = pfs_memory_pool_alloc(&r->policy->pool, sizeof(*p));
        struct pfs_path value;
        const int err = take_value(r, true, &value);

        if (err || !p)
            return err ? err : pfs_fail(PFS_ENOMEM, "out of memory");
        *p = (struct pfs_table_pattern){*list, pfs_memory_pool_copy(&r->policy->pool, value.s)};
        *list = p;
    } while (pfs_conf_take_comma(&r->line));
    return 0;
}

static int read_severity(struct policy_reader *r, enum pfs_hazard_rule rule)
{
    struct pfs_path value;
    const int err = take_only_value(r, &r->policy->rules[rule].is_set, &value);

    if (err)
        return err;
    for (enum pfs_finding_severity s = PFS_SEVERITY_ERROR; s <= PFS_SEVERITY_NOTE; s++) {
        r->policy->rules[rule].severity = s;
        if (strcasecmp(value.s, pfs_finding_severity_name(s)) == 0)
            return 0;
    }
    return pfs_fail(PFS_EINVAL, "it must be error, warning or note, not %s%s", value.s,
                    rule == PFS_RULE_LOCK_TIMEOUT ? "; the setting is spelt lock_timeout" : "");
}

static int read_key(void *reader, const char *key)
{
    struct policy_reader *r = reader;
    struct pfs_path rules = {""};

    if (strcasecmp(key, "lock_timeout") == 0)
        return read_lock_timeout(r);
    if (strcasecmp(key, "old_code_runs") == 0)
        return read_old_code_runs(r);
    if (strcasecmp(key, "small_tables") == 0)
        return read_tables(r, &r->policy->small_tables);
    if (strcasecmp(key, "unused_tables") == 0)
        return read_tables(r, &r->policy->unused_tables);
    for (enum pfs_hazard_rule rule = PFS_RULE_NONE + 1; rule < PFS_RULES; rule++) {
        if (strcasecmp(key, pfs_hazard_rule_name(rule)) == 0)
            return read_severity(r, rule);
        rules = pfs_path("%s, %s", rules.s, pfs_hazard_rule_name(rule));
    }
    return pfs_fail(PFS_EINVAL,
                    "unknown key; in this section, there are: lock_timeout, old_code_runs, "
                    "small_tables, unused_tables%s",
                    rules.s);
}

static int read_heading(void *reader, const char *kind, const char *name)
{
    const struct policy_reader *r = reader;

    (void)kind, (void)name;
    r->policy->path = pfs_memory_pool_utf8(&r->policy->pool, r->path);
    return 0;
}

int pfs_policy_parse(const char *text, const char *path, struct pfs_rehearsal_policy *out)
{
    struct policy_reader r = {.policy = out, .path = path};
    const struct pfs_conf_handler handler = {true, read_heading, read_key, &r};
    int err;

    *out = (struct pfs_rehearsal_policy){0};
    err = pfs_conf_parse(text, path, &handler, &r.line);
    if (!err && out->pool.has_failed)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (err)
        pfs_memory_pool_release(&out->pool);
    return err;
}

/* --- the file --------------------------------------------------------------------------------- */

/* This doesn't ask git, which a CI image may lack, and which refuses another user's repository. */
static struct pfs_path find_file(void)
{
    struct pfs_path dir;

    if (!getcwd(dir.s, sizeof(dir.s)))
        *dir.s = '\0';
    for (char *slash; (slash = strrchr(dir.s, '/')); *slash = '\0')
        if (pfs_exists(dir.s, ".git") || pfs_exists(dir.s, ".jj"))
            return pfs_path("%s/" PFS_CONF_FILE, dir.s);
    return pfs_path(PFS_CONF_FILE);
}

int pfs_policy_read(struct pfs_rehearsal_policy *out)
{
    const struct pfs_path path = find_file();
    char *text = NULL;
    int err = 0;

    /* After sudo -u, the working directory is often one that the user may not look into. */
    if (access(path.s, F_OK) == 0)
        err = pfs_conf_read(path.s, &text);
    if (!err)
        err = pfs_policy_parse(text ? text : "", path.s, out);
    free(text);
    return err;
}
