#include "pg/config/config_values.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "pg/cluster/owner.h"
#include "pg/config/config_text.h"

#define AUTO_CONF "postgresql.auto.conf"
#define DEPTH_MAX 10 /* as in Postgres */
#define SPACE     " \t\r"
#define WORD      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_."

/* --- reading ---------------------------------------------------------------------------------- */

struct reading {
    struct pfs_pg_config_source from;
    json_t *values; /* NAME: {value, source} */
    bool plain;     /* fail where Postgres may read something else */
};

static int read_file(const struct reading *r, const char *path, bool optional, unsigned depth);

/* Postgres ignores case, and on a command line it takes a dash for an underscore. */
static void set(json_t *values, struct pfs_path name, const char *value, const char *source)
{
    for (char *at = name.s; *at; at++)
        *at = *at == '-' ? '_' : (char)tolower((unsigned char)*at);
    json_object_set_new(
        values, name.s,
        json_pack("{s:o, s:o}", "value", pfs_json_text(value), "source", pfs_json_text(source)));
}

/* Whether a line is NAME [=] VALUE without escapes. */
static bool is_plain_line(const char *line)
{
    const char *name = line + strspn(line, SPACE), *at = name + strspn(name, WORD), *end;

    if (at == name || *at == '-') /* to Postgres a dash begins the value */
        return false;
    at += strspn(at, SPACE);
    at += *at == '=' ? 1 + strspn(at + 1, SPACE) : 0;
    end = *at == '\'' ? at + 1 + strcspn(at + 1, "'\\") : at + strspn(at, WORD "-");
    if (*at == '\'' ? *end++ != '\'' : end == at)
        return false;
    end += strspn(end, SPACE);
    return !*end || *end == '#';
}

/* Postgres resolves ".." without looking at links, and may run in a sandbox. */
static int check_path(const struct reading *r, const char *path)
{
    if (r->plain && (*path != '/' || strstr(path, "..") ||
                     pfs_pg_sandbox_hides(&r->from.cluster->sandbox, path)))
        return pfs_fail(PFS_EINVAL, "%s may not be the file that the server sees", path);
    return 0;
}

static int read_dir(const struct reading *r, const char *dir, unsigned depth)
{
    struct pfs_buf names;
    int err = pfs_pg_config_list(&r->from, dir, &names);

    if (!err)
        err = check_path(r, dir);
    for (size_t at = 0; !err && at < names.len; at += strlen((char *)names.data + at) + 1)
        err = read_file(r, pfs_path("%s/%s", dir, (char *)names.data + at).s, false, depth);
    pfs_buf_release(&names);
    return err;
}

static int read_line(const struct reading *r, const char *path, unsigned number, const char *line,
                     unsigned depth)
{
    struct pfs_path value;
    const struct pfs_path name = pfs_pg_config_split(line, &value);
    const bool optional = strcasecmp(name.s, "include_if_exists") == 0;

    if (r->plain && !is_plain_line(line))
        return pfs_fail(PFS_EINVAL, "%s:%u isn't plain", path, number);
    if (optional || strcasecmp(name.s, "include") == 0)
        return read_file(r, pfs_pg_config_beside(path, value.s).s, optional, depth + 1);
    if (strcasecmp(name.s, "include_dir") == 0)
        return read_dir(r, pfs_pg_config_beside(path, value.s).s, depth + 1);
    if (*name.s)
        set(r->values, name, value.s, pfs_path("%s:%u", path, number).s);
    return 0;
}

static int read_file(const struct reading *r, const char *path, bool optional, unsigned depth)
{
    struct pfs_buf text;
    char *rest;
    int err;

    if (depth > DEPTH_MAX)
        return pfs_fail(PFS_EINVAL, "%s: includes are nested too deeply", path);
    if ((err = check_path(r, path)))
        return err;
    err = pfs_pg_config_read(&r->from, path, &text);
    if (!err && r->plain && strlen((char *)text.data) != text.len)
        err = pfs_fail(PFS_EINVAL, "%s has a zero byte, and Postgres reads past it", path);
    rest = err ? NULL : (char *)text.data;
    if (optional && !r->plain && (err == PFS_ENOENT || err == PFS_EACCES || err == PFS_ENOTDIR))
        err = 0;
    for (unsigned number = 1; rest && !err; number++) {
        const char *line = strsep(&rest, "\n");

        if (!strchr("#", line[strspn(line, SPACE)])) /* nearly all are comments, or empty */
            err = read_line(r, path, number, line, depth);
    }
    pfs_buf_release(&text);
    return err;
}

static void read_argument(json_t *values, const char *text)
{
    const char *value = strchr(text, '=');

    if (value)
        set(values, pfs_path("%.*s", (int)(value - text), text), value + 1, PFS_PG_COMMAND_LINE);
}

static void read_command_line(json_t *values, const struct pfs_pg_settings *line)
{
    for (unsigned i = 0; line && i < line->n; i++)
        read_argument(values, line->all[i]);
}

json_t *pfs_pg_values_of_line(const struct pfs_pg_settings *line)
{
    json_t *values = json_object();

    read_command_line(values, line);
    return values;
}

/* One word of -c NAME=VALUE, -cNAME=VALUE, --NAME=VALUE, -B BUFFERS or -BBUFFERS. */
static void read_option(json_t *values, const char *previous, const char *word)
{
    const char *value = word[0] == '-' && word[1] ? word + 2 : word;

    if (strcmp(previous, "-B") == 0 || strncmp(word, "-B", 2) == 0)
        read_argument(values, pfs_path("shared_buffers=%s", value).s);
    else
        read_argument(values, value);
}

/* Postgres puts each argument between quotes, and escapes nothing. */
json_t *pfs_pg_values_of_last_start(const struct pfs_pg_cluster *c)
{
    json_t *values = json_object();
    const char *previous = "";
    struct pfs_buf text;
    const int err = pfs_pg_config_read(&(struct pfs_pg_config_source){.cluster = c},
                                       pfs_path("%s/postmaster.opts", c->data).s, &text);

    for (char *at = err ? NULL : (char *)text.data, *end; at && (at = strstr(at, " \""));) {
        at += 2;
        if (!(end = strstr(at, "\" \"")) && !(end = strrchr(at, '"')))
            break;
        *end = '\0';
        read_option(values, previous, at);
        previous = at;
        at = end + 1;
    }
    pfs_buf_release(&text);
    return values;
}

static int read_all(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *line, bool plain,
                    json_t **out)
{
    const struct reading r = {{.cluster = c}, json_object(), plain};
    int err = r.values ? read_file(&r, c->config, false, 0) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err)
        err = read_file(&r, pfs_path("%s/" AUTO_CONF, c->data).s, true, 0);
    read_command_line(r.values, line);
    *out = err ? NULL : r.values;
    if (err)
        json_decref(r.values);
    return err;
}

int pfs_pg_values_read(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *line,
                       json_t **out)
{
    return read_all(c, line, false, out);
}

int pfs_pg_values_read_plain(const struct pfs_pg_cluster *c, json_t **out)
{
    return read_all(c, NULL, true, out);
}

const char *pfs_pg_value(const json_t *values, const char *name, const char *otherwise)
{
    const json_t *one = json_object_get(values, name);

    return one ? pfs_json_string(one, "value") : otherwise;
}

const char *pfs_pg_value_source(const json_t *values, const char *name)
{
    return pfs_json_string(json_object_get(values, name), "source");
}

bool pfs_pg_value_is_altered(const json_t *values, const char *name)
{
    return strstr(pfs_pg_value_source(values, name), "/" AUTO_CONF ":") != NULL;
}

/* Postgres accepts any unique beginning of off, false and no. */
bool pfs_pg_value_is_off(const char *value)
{
    return strncasecmp(value, "of", 2) == 0 || (*value && strchr("fFnN0", *value));
}

/* --- changing --------------------------------------------------------------------------------- */

static void copy_others(char *text, const char *name, const char *old, FILE *to)
{
    struct pfs_path value;

    while (text && *text) {
        const char *line = strsep(&text, "\n");

        if (strcasecmp(pfs_pg_config_split(line, &value).s, name) != 0 ||
            (old && strcmp(value.s, old) != 0))
            fprintf(to, "%s\n", line);
    }
}

int pfs_pg_values_change(const struct pfs_pg_cluster *c, const char *name, const char *old,
                         const char *value)
{
    struct pfs_buf before;
    char *after = NULL;
    size_t len;
    FILE *to;
    int err = pfs_pg_config_read(&(struct pfs_pg_config_source){.cluster = c},
                                 pfs_path("%s/" AUTO_CONF, c->data).s, &before);

    if (err && err != PFS_ENOENT) {
        pfs_buf_release(&before);
        return err;
    }
    to = open_memstream(&after, &len);
    if (to && !err)
        copy_others((char *)before.data, name, old, to);
    if (to && value)
        fprintf(to, "%s = '%s'\n", name, pfs_escaped(value, '\'').s);
    if (!to || fclose(to) != 0)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    else
        err = value || len != before.len ? pfs_pg_replace_durably_as_owner(c, AUTO_CONF, after) : 0;
    pfs_buf_release(&before);
    free(after);
    return err;
}
