#include "objstore/auth/aws_config.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/settings.h"
#include "base/start_dir.h"
#include "base/textfile.h"
#include "base/user_dir.h"
#include "objstore/store_variables.h"

#define FILE_MAX_BYTES ((size_t)16 << 20)

/* --- a file's text ---------------------------------------------------------------------------- */

struct parser {
    const char *path, *kind, *name;
    struct pfs_aws_section *out;
    unsigned line;
    bool in_section, wanted; /* ... and it is the requested one */
    /* The last line was a key: lines indented deeper than `indent` belong to it. */
    bool has_key;
    size_t indent;
    char parent[64]; /* the key of the last line, if it had no value; else "" */
};

static char *unquote(char *text)
{
    const size_t len = strlen(text);

    if (len < 2 || !strchr("\"'", text[0]) || text[len - 1] != text[0])
        return text;
    text[len - 1] = '\0';
    return text + 1;
}

/* Whether the text in the brackets names the requested section. */
static bool is_wanted(const struct parser *p, char *header)
{
    const size_t kind = strlen(p->kind);

    if (strcmp(header, p->name) == 0)
        return kind == 0 || (strcmp(p->kind, "profile") == 0 && strcmp(header, "default") == 0);
    return kind > 0 && strncmp(header, p->kind, kind) == 0 &&
           (header[kind] == ' ' || header[kind] == '\t') &&
           strcmp(unquote(pfs_textfile_trim(header + kind)), p->name) == 0;
}

static int bad_line(const struct parser *p, const char *why)
{
    return pfs_fail(PFS_EINVAL, "%s: line %u %s", p->path, p->line, why);
}

static int begin_section(struct parser *p, char *line)
{
    char *end = strchr(line, ']');

    if (!end)
        return bad_line(p, "begins with '[', but there is no ']'");
    *end = '\0';
    p->in_section = true;
    p->has_key = false;
    p->wanted = is_wanted(p, pfs_textfile_trim(line + 1));
    p->out->found |= p->wanted;
    return 0;
}

/* Split "key = value". Returns false if the line is something else. */
static bool split(char *line, char **key, char **value)
{
    char *end = line + strcspn(line, "=:");

    if (!*end)
        return false;
    *end = '\0';
    *key = pfs_textfile_trim(line);
    *value = pfs_textfile_trim(end + 1);
    for (char *c = *key; *c; c++)
        *c = (char)tolower((unsigned char)*c);
    if (strcmp(*key, "credential_process") != 0) /* its shell knows what '#' and ';' mean there */
        *value = pfs_settings_cut_comment(*value);
    return true;
}

static int add_setting(struct parser *p, char *line)
{
    struct pfs_buf *all = &p->out->settings;
    char *key, *value;
    int err;

    p->has_key = true;
    if (!p->wanted)
        return 0;
    if (!split(line, &key, &value))
        return bad_line(p, "is not a section, 'key = value' or a comment");
    snprintf(p->parent, sizeof(p->parent), "%s", *value ? "" : key);
    err = pfs_buf_add(all, key, strlen(key) + 1);
    return err ? err : pfs_buf_add(all, value, strlen(value) + 1);
}

static int add_nested(struct parser *p, char *line)
{
    struct pfs_buf *all = &p->out->settings;
    char *key, *value;
    int err;

    if (!p->wanted || !p->parent[0] || !split(line, &key, &value))
        return 0;
    err = pfs_buf_add(all, p->parent, strlen(p->parent));
    if (!err)
        err = pfs_buf_add(all, ".", 1);
    if (!err)
        err = pfs_buf_add(all, key, strlen(key) + 1);
    return err ? err : pfs_buf_add(all, value, strlen(value) + 1);
}

static int read_line(struct parser *p, char *line)
{
    const size_t indent = strspn(line, " \t");

    p->line++;
    line = pfs_textfile_trim(line);
    if (!*line || *line == '#' || *line == ';')
        return 0;
    if (*line == '[')
        return begin_section(p, line);
    if (p->has_key && indent > p->indent)
        return add_nested(p, line);
    p->indent = indent;
    return p->in_section ? add_setting(p, line) : bad_line(p, "is not in a [section]");
}

int pfs_aws_section_parse(const char *path, const char *text, const char *kind, const char *name,
                          struct pfs_aws_section *out)
{
    struct parser p = {.path = path, .kind = kind, .name = name, .out = out};
    char *copy, *rest, *line;
    int err = 0;

    out->found = false;
    pfs_buf_init(&out->settings, 2 * FILE_MAX_BYTES);
    copy = rest = strdup(text);
    if (!copy)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    while (!err && (line = strsep(&rest, "\n")) != NULL)
        err = read_line(&p, line);
    explicit_bzero(copy, strlen(text));
    free(copy);
    return err;
}

void pfs_aws_section_release(struct pfs_aws_section *section)
{
    pfs_textfile_wipe(&section->settings);
}

const char *pfs_aws_section_get(const struct pfs_aws_section *section, const char *key)
{
    const char *found = NULL;

    for (size_t at = 0; at < section->settings.len;) {
        const char *one = (const char *)section->settings.data + at;
        const char *value = one + strlen(one) + 1;

        if (strcmp(one, key) == 0)
            found = value;
        at += strlen(one) + strlen(value) + 2;
    }
    return found;
}

/* --- the files -------------------------------------------------------------------------------- */

static int read_section(const char *variable, const char *file, const char *kind, const char *name,
                        struct pfs_aws_section *out)
{
    const char *path = getenv(variable);
    const struct pfs_path home = pfs_user_home();
    struct pfs_path buf;
    struct pfs_buf text;
    int err;

    /* A shell would have expanded it, but none was involved. */
    if (*home.s && (!path || strncmp(path, "~/", 2) == 0)) {
        buf = pfs_path("%s/%s%s", home.s, path ? path + 2 : ".aws/", path ? "" : file);
        path = buf.s;
        /* A service that has no HOME may be shut out of that directory, as by ProtectHome=. */
        if (!pfs_store_variable("HOME") && access(path, R_OK) != 0)
            return 0;
    }
    if (!path)
        return 0;
    pfs_buf_init(&text, FILE_MAX_BYTES);
    err = pfs_textfile_read(pfs_absolute(path).s, &text);
    if (!err)
        err = pfs_aws_section_parse(path, (const char *)text.data, kind, name, out);
    pfs_textfile_wipe(&text);
    return err == PFS_ENOENT || err == PFS_ENOTDIR ? 0 : err;
}

int pfs_aws_profile_read(const char *name, struct pfs_aws_profile *out)
{
    const char *services;
    int err;

    memset(out, 0, sizeof(*out));
    err = read_section("AWS_SHARED_CREDENTIALS_FILE", "credentials", "", name, &out->credentials);
    if (!err)
        err = read_section("AWS_CONFIG_FILE", "config", "profile", name, &out->config);
    if (err)
        return err;
    services = pfs_aws_section_get(&out->config, "services");
    return services
               ? read_section("AWS_CONFIG_FILE", "config", "services", services, &out->services)
               : 0;
}

void pfs_aws_profile_release(struct pfs_aws_profile *profile)
{
    pfs_aws_section_release(&profile->credentials);
    pfs_aws_section_release(&profile->config);
    pfs_aws_section_release(&profile->services);
}

const char *pfs_aws_profile_get(const struct pfs_aws_profile *profile, const char *key)
{
    const struct pfs_aws_section *const sections[] = {&profile->services, &profile->credentials,
                                                      &profile->config};
    const char *found = NULL;
    char of_s3[80];

    snprintf(of_s3, sizeof(of_s3), "s3.%s", key);
    for (unsigned i = 0; i < 3 && !found; i++)
        found = pfs_aws_section_get(sections[i], of_s3);
    for (unsigned i = 1; i < 3 && !found; i++)
        found = pfs_aws_section_get(sections[i], key);
    return found;
}
