/* The first rule that matches decides, so the new rules go where the old ones would refuse a
 * password: before "local all all peer", or at the end. Every old rule stays in its place. */
#include "pg/server/hba_rules.h"

#include <errno.h>
#include <fnmatch.h>
#include <glob.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/path.h"

#define DEPTH_MAX 10 /* as in Postgres */
#define BLANKS    " \t\r\n"

/* A rule is an array of its fields, which keep their quotes. */
static const char *field(const json_t *rule, size_t i)
{
    const char *text = json_string_value(json_array_get(rule, i));

    return text ? text : "";
}

static bool is(const json_t *rule, size_t i, const char *text)
{
    return strcmp(field(rule, i), text) == 0;
}

static bool matches(const char *text, const char *const *patterns)
{
    while (*patterns && fnmatch(*patterns, text, 0) != 0)
        patterns++;
    return *patterns != NULL;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Copy a field, which a blank behind a comma doesn't end. "@NAME" is a file in `dir`. */
static const char *copy_field(const char *at, const char *dir, FILE *out)
{
    bool quoted = false, begins = true;

    for (; *at && (quoted || (*at != '#' && (begins || !strchr(BLANKS, *at)))); at++) {
        if (begins && strchr(BLANKS, *at))
            continue;
        fputc(*at, out);
        if (begins && *at == '@' && at[1] != '/' && strncmp(at + 1, "\"/", 2) != 0)
            fprintf(out, "\"%s/\"", dir);
        quoted ^= *at == '"';
        begins = !quoted && *at == ',';
    }
    return at;
}

/* NULL: out of memory. */
static json_t *split(const char *line, const char *dir)
{
    json_t *rule = json_array();

    while (rule && *(line += strspn(line, BLANKS)) && *line != '#') {
        char *text = NULL;
        size_t len;
        FILE *out = open_memstream(&text, &len);

        if (out)
            line = copy_field(line, dir, out);
        if (!out || fclose(out) != 0 || json_array_append_new(rule, json_string_nocheck(text))) {
            json_decref(rule);
            rule = NULL;
        }
        free(text);
    }
    return rule;
}

static int read_file(const char *path, unsigned depth, json_t *rules);

static int include(const json_t *rule, const char *dir, unsigned depth, json_t *rules)
{
    const char *name = field(rule, 1) + (*field(rule, 1) == '"');
    const struct pfs_path path = pfs_path("%s%s%.*s", *name == '/' ? "" : dir,
                                          *name == '/' ? "" : "/", (int)strcspn(name, "\""), name);
    glob_t found = {0};
    int err;

    if (!is(rule, 0, "include_dir")) {
        err = read_file(path.s, depth + 1, rules);
        return err == PFS_ENOENT && is(rule, 0, "include_if_exists") ? 0 : err;
    }
    err = glob(pfs_path("%s/*.conf", path.s).s, GLOB_ERR, NULL, &found);
    err = err && err != GLOB_NOMATCH ? pfs_fail(PFS_EIO, "%s can't be read", path.s) : 0;
    for (size_t i = 0; i < found.gl_pathc && !err; i++)
        err = read_file(found.gl_pathv[i], depth + 1, rules);
    globfree(&found);
    return err;
}

/* A backslash at the end of a line continues it, even in a comment. */
static int read_lines(char *text, const char *dir, unsigned depth, json_t *rules)
{
    int err = 0;

    for (char *at = text; (at = strchr(at, '\\')); at++)
        while (*at == '\\' && at[1 + strspn(at + 1, "\r")] == '\n')
            memmove(at, strchr(at, '\n') + 1, strlen(strchr(at, '\n')));
    while (text && !err) {
        json_t *rule = split(strsep(&text, "\n"), dir);

        if (json_array_size(rule) == 2 && strncmp(field(rule, 0), "include", 7) == 0)
            err = include(rule, dir, depth, rules);
        else if (!rule || (json_array_size(rule) && json_array_append(rules, rule)))
            err = pfs_fail(PFS_ENOMEM, "out of memory");
        json_decref(rule);
    }
    return err;
}

static int read_file(const char *path, unsigned depth, json_t *rules)
{
    struct pfs_path copy = pfs_path("%s", path);
    char *text = NULL;
    size_t room = 0;
    int err = 0;
    FILE *f;

    if (depth > DEPTH_MAX)
        return pfs_fail(PFS_EINVAL, "%s: includes are nested too deeply", path);
    f = fopen(path, "re");
    if (!f)
        return pfs_fail_errno(errno, "%s", path);
    if (getdelim(&text, &room, '\0', f) > 0 && !ferror(f))
        err = read_lines(text, dirname(copy.s), depth, rules);
    else if (!feof(f))
        err = pfs_fail_errno(errno, "%s", path);
    free(text);
    fclose(f);
    return err;
}

/* --- writing ---------------------------------------------------------------------------------- */

static bool is_for_all(const json_t *rule)
{
    return is(rule, 1, "all") && is(rule, 2, "all");
}

/* A rule for the network becomes one for the socket if a password is all that it asks for. One that
 * asks for more, or rejects, keeps the roles and databases that it names out. */
static void add_passwords(const json_t *rules, struct pfs_pg_hba_rewrite *h, FILE *out)
{
    static const char *const passwords[] = {"scram-sha-256", "md5", "password", NULL};
    static const char *const here[] = {"127.0.0.[01]*", "::1*",    "*/0",       "0.0.0.0", "all",
                                       "samehost",      "samenet", "localhost", NULL};
    const json_t *rule;
    size_t i;

    json_array_foreach(rules, i, rule)
    {
        const size_t method = strpbrk(field(rule, 4), ".:") ? 5 : 4; /* there may be a netmask */
        const bool is_here = matches(field(rule, 3), here);

        if (strncmp(field(rule, 0), "host", 4) != 0 || is(rule, method, "trust") ||
            is(rule, method, "ident"))
            continue;
        if (!matches(field(rule, method), passwords) || json_array_size(rule) > method + 1) {
            if (!is_for_all(rule) || (h->loopback_only && is_here && is(rule, 0, "host")))
                fprintf(out, "local %s %s reject\n", field(rule, 1), field(rule, 2));
        } else if (is_here || !h->loopback_only) {
            fprintf(out, "local %s %s %s\n", field(rule, 1), field(rule, 2), field(rule, method));
            h->adds_logins = true;
        }
    }
}

static void write_rules(const json_t *rules, struct pfs_pg_hba_rewrite *h, FILE *out)
{
    bool decided = false; /* no later rule for the socket is reached */
    const json_t *rule;
    size_t i;

    fputs("# Written by pagefs at each start by a grant. Edit pg_hba.conf instead.\n", out);
    json_array_foreach(rules, i, rule)
    {
        const bool takes_all = is(rule, 0, "local") && is_for_all(rule);

        if (takes_all && !decided && is(rule, 3, "peer") && json_array_size(rule) == 4) {
            for (size_t k = 0; k < json_array_size(h->peers); k++)
                if (!strpbrk(field(h->peers, k), "\"\\/\r\n"))
                    fprintf(out, "local all \"%s\" peer\n", field(h->peers, k));
            add_passwords(rules, h, out);
        }
        decided |= takes_all;
        for (size_t k = 0; k < json_array_size(rule); k++)
            fprintf(out, "%s%c", field(rule, k), k + 1 < json_array_size(rule) ? ' ' : '\n');
    }
    if (!decided)
        add_passwords(rules, h, out);
}

int pfs_pg_hba_rewrite(const char *path, struct pfs_pg_hba_rewrite *h)
{
    json_t *rules = json_array();
    int err = read_file(path, 0, rules);
    size_t len;
    FILE *out;

    h->text = NULL;
    h->adds_logins = false;
    out = err ? NULL : open_memstream(&h->text, &len);
    if (out)
        write_rules(rules, h, out);
    if (!err && (!out || fclose(out) != 0))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(rules);
    return err;
}
