/* Scans pg_hba.conf for authentication methods. Rules aren't split into fields: the name of a
 * method counts wherever it appears in a rule. So a role or database named "trust" keeps TCP
 * closed, too. */
#include "pg/policy/grant_login.h"

#include <string.h>

#include "pg/config/cluster_config.h"
#include "pg/config/config_source.h"
#include "pg/config/config_text.h"

#define DEPTH_MAX 10 /* as in Postgres */
#define BETWEEN   " \t\r,"

struct rules {
    struct pfs_pg_config_source from;
    bool has_password, is_open;
};

static int read_file(struct rules *r, const char *path, unsigned depth);

static bool is_among(const char *word, const char *const *list)
{
    while (*list && strcmp(word, *list) != 0)
        list++;
    return *list != NULL;
}

/* False at the end of the line. */
static bool next_word(const char **at, struct pfs_path *word)
{
    *at += strspn(*at, BETWEEN);
    if (!**at || **at == '#')
        return false;
    *word = pfs_pg_config_token(at);
    return true;
}

static int read_dir(struct rules *r, const char *dir, unsigned depth)
{
    struct pfs_buf names;
    int err = pfs_pg_config_list(&r->from, dir, &names);

    for (size_t at = 0; !err && at < names.len; at += strlen((char *)names.data + at) + 1)
        err = read_file(r, pfs_path("%s/%s", dir, (char *)names.data + at).s, depth);
    pfs_buf_release(&names);
    return err;
}

static int read_line(struct rules *r, const char *line, const char *path, unsigned depth)
{
    struct pfs_path type, word = {""};
    int err;

    if (!next_word(&line, &type) || strcmp(type.s, "local") == 0)
        return 0;
    if (strncmp(type.s, "include", strlen("include")) == 0 && next_word(&line, &word)) {
        word = pfs_pg_config_beside(path, word.s);
        err = strcmp(type.s, "include_dir") == 0 ? read_dir(r, word.s, depth + 1)
                                                 : read_file(r, word.s, depth + 1);
        return err == PFS_ENOENT && strcmp(type.s, "include_if_exists") == 0 ? 0 : err;
    }
    for (word = type; next_word(&line, &word);) {
        r->is_open |= is_among(word.s, PFS_ARGS("trust", "ident"));
        r->has_password |=
            is_among(word.s, PFS_ARGS("scram-sha-256", "md5", "password", "ldap", "pam", "radius"));
    }
    r->is_open |= *word.s == '@'; /* the method is in another file */
    return 0;
}

/* A backslash at the end of a line continues it. Before Postgres 14 it doesn't, so the next line
 * may be a rule although it follows a comment. */
static void join_lines(char *text)
{
    bool has_comment = false;
    char *to = text;

    for (const char *at = text; *at; at++) {
        if (*at == '\\' && !has_comment && at[1 + strspn(at + 1, "\r")] == '\n') {
            at = strchr(at, '\n');
            continue;
        }
        has_comment = *at != '\n' && (has_comment || *at == '#');
        *to++ = *at;
    }
    *to = '\0';
}

static int read_file(struct rules *r, const char *path, unsigned depth)
{
    struct pfs_buf text;
    int err;

    if (depth > DEPTH_MAX)
        return pfs_fail(PFS_EINVAL, "%s: includes are nested too deeply", path);
    err = pfs_pg_config_read(&r->from, path, &text);
    if (!err)
        join_lines((char *)text.data);
    for (char *rest = (char *)text.data; !err && rest;)
        err = read_line(r, strsep(&rest, "\n"), path, depth);
    pfs_buf_release(&text);
    return err;
}

bool pfs_pg_rules_want_passwords(const struct pfs_pg_cluster *c, const char *path)
{
    struct rules r = {.from.cluster = c};

    return read_file(&r, path, 0) == 0 && r.has_password && !r.is_open;
}

bool pfs_pg_grant_may_listen(const struct pfs_pg_cluster *c)
{
    struct pfs_path path;

    return pfs_pg_cluster_setting(c, "hba_file", path.s, sizeof(path.s)) == 0 &&
           pfs_pg_rules_want_passwords(c, path.s);
}
