/* Only the plain part of Postgres' syntax is understood: no escapes, fractions or other bases, and
 * no path that may lead elsewhere for the server. Each function returns false for the rest. */
#include "pg/server/plain_settings.h"

#include <stdlib.h>
#include <string.h>

#include "pg/server/config_text.h"

#define DEPTH_MAX 10 /* as in Postgres */
#define SPACE     " \t\r"
#define DIGITS    "0123456789"
#define WORD      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_." DIGITS

struct search {
    struct pfs_pg_config_source from;
    const char *name;
    struct pfs_path *value; /* the last one, if `found` */
    bool found;
};

static bool search_file(struct search *s, const char *path, unsigned depth);

/* --- files ------------------------------------------------------------------------------------ */

/* Postgres resolves ".." without looking at links. */
static bool is_plain_path(const struct search *s, const char *path)
{
    return *path == '/' && !strstr(path, "..") &&
           !pfs_pg_sandbox_hides(&s->from.cluster->sandbox, path);
}

static bool search_dir(struct search *s, const char *path, unsigned depth)
{
    struct pfs_buf names;
    bool plain = pfs_pg_config_list(&s->from, path, &names) == 0 && is_plain_path(s, path);

    for (size_t at = 0; plain && at < names.len; at += strlen((char *)names.data + at) + 1)
        plain = search_file(s, pfs_path("%s/%s", path, (char *)names.data + at).s, depth);
    pfs_buf_release(&names);
    return plain;
}

/* Split NAME [=] VALUE in place. A quoted value keeps its escapes. */
static bool split(char *line, const char **value)
{
    char *name_end = line + strspn(line, WORD), *at = name_end + strspn(name_end, SPACE), *end;
    const char *rest;

    at += *at == '=' ? 1 + strspn(at + 1, SPACE) : 0;
    if (*at == '\'') {
        for (end = ++at; *end && (*end != '\'' || end[1] == '\''); end++)
            end += (*end == '\'' || *end == '\\') && end[1];
        if (!*end)
            return false;
        rest = end + 1;
    } else if ((rest = end = at + strspn(at, WORD "-")) == at) {
        return false;
    }
    rest += strspn(rest, SPACE);
    if (name_end == line || name_end == at || (*rest && *rest != '#'))
        return false;
    *name_end = *end = '\0';
    *value = at;
    return true;
}

static bool search_line(struct search *s, const char *path, char *line, unsigned depth)
{
    const char *value;
    bool is_dir, is_file;

    if (!*line || *line == '#')
        return true;
    if (!split(line, &value))
        return false;
    is_dir = !strcasecmp(line, "include_dir");
    is_file = !strcasecmp(line, "include") || !strcasecmp(line, "include_if_exists");
    if (!is_dir && !is_file && strcasecmp(line, s->name) != 0)
        return true;
    if (strpbrk(value, "'\\") || strlen(value) >= sizeof(s->value->s))
        return false;
    if (is_dir || is_file)
        return *value && (is_dir ? search_dir : search_file)(s, pfs_pg_config_beside(path, value).s,
                                                             depth + 1);
    *s->value = pfs_path("%s", value);
    s->found = true;
    return true;
}

static bool search_file(struct search *s, const char *path, unsigned depth)
{
    struct pfs_buf text;
    bool plain;

    if (depth > DEPTH_MAX || !is_plain_path(s, path))
        return false;
    plain = pfs_pg_config_read(&s->from, path, &text) == 0 && strlen((char *)text.data) == text.len;
    for (char *rest = (char *)text.data; plain && rest;) {
        char *line = strsep(&rest, "\n");

        plain = search_line(s, path, line + strspn(line, SPACE), depth);
    }
    pfs_buf_release(&text);
    return plain;
}

/* --- values, as Postgres prints them ---------------------------------------------------------- */

static bool as_text(struct pfs_path *value)
{
    (void)value;
    return true;
}

static bool as_number(struct pfs_path *value)
{
    return *value->s && *value->s != '0' && !value->s[strspn(value->s, DIGITS)];
}

/* Of 8 kB, like all that pagefs knows about Postgres' buffers. */
static bool as_pages(struct pfs_path *value)
{
    const size_t digits = strspn(value->s, DIGITS);
    const char *unit = value->s + digits;
    const unsigned long pages = !strcmp(unit, "MB") ? 128 : !strcmp(unit, "GB") ? 128 << 10 : 0;

    if (pages && digits <= 6 && *value->s != '0')
        *value = pfs_path("%llu", strtoull(value->s, NULL, 10) * pages);
    return as_number(value);
}

static const struct {
    const char *name;
    bool (*convert)(struct pfs_path *value);
    enum pfs_pg_plain unset; /* the result if no file has it */
    const char *otherwise;
} settings[] = {
    {"listen_addresses", as_text, PFS_PG_PLAIN_KNOWN, "localhost"},
    {"port", as_number, PFS_PG_PLAIN_UNKNOWN, ""}, /* PGPORT */
    {"shared_buffers", as_pages, PFS_PG_PLAIN_UNKNOWN, ""},
    {"shared_preload_libraries", as_text, PFS_PG_PLAIN_KNOWN, ""},
    {"unix_socket_directories", as_text, PFS_PG_PLAIN_BUILT_IN, ""},
};

enum pfs_pg_plain pfs_pg_plain_setting(const struct pfs_pg_cluster *c, const char *name,
                                       struct pfs_path *out)
{
    struct search s = {.from.cluster = c, .name = name, .value = out};

    for (unsigned i = 0; *c->data && i < sizeof(settings) / sizeof(*settings); i++) {
        if (strcmp(name, settings[i].name) != 0)
            continue;
        *out = pfs_path("%s", settings[i].otherwise);
        if (!search_file(&s, c->config, 0) ||
            !search_file(&s, pfs_path("%s/postgresql.auto.conf", c->data).s, 0))
            break;
        if (!s.found)
            return settings[i].unset;
        return settings[i].convert(out) ? PFS_PG_PLAIN_KNOWN : PFS_PG_PLAIN_UNKNOWN;
    }
    return PFS_PG_PLAIN_UNKNOWN;
}
