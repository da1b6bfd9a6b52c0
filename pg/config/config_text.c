#include "pg/config/config_text.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/notice.h"
#include "fs/postgres/crc32c.h"
#include "pg/cluster/owner.h"

#define DEPTH_MAX 10 /* as in Postgres */
#define SPACE     " \t\r"

/* A file that is being copied. */
struct file {
    const struct pfs_pg_config_copy *how;
    struct pfs_path path; /* in the original */
    struct pfs_path name; /* of the file in the copy that gets its text, below the data directory */
    FILE *out;            /* that text */
    bool is_inlined;      /* it is part of a file that includes it */
    bool is_list;         /* an @file: it has no directives */
    unsigned depth;
};

static int add_text(struct file *f, const char *text);

/* --- paths ------------------------------------------------------------------------------------ */

struct pfs_path pfs_pg_config_beside(const char *file, const char *name)
{
    const char *slash = *name == '/' ? NULL : strrchr(file, '/');

    return pfs_path("%.*s%s", slash ? (int)(slash + 1 - file) : 0, file, name);
}

/* What follows the original's data directory in a path; NULL if it isn't below that. */
static const char *below_data(const struct pfs_pg_config_copy *how, const char *path)
{
    const char *const spellings[] = {how->from_data, how->from->cluster->data};

    for (unsigned i = 0; i < 2; i++) {
        const size_t len = strlen(spellings[i]);

        if (len && strncmp(path, spellings[i], len) == 0 && path[len] == '/')
            return path + len + strspn(path + len, "/");
    }
    return NULL;
}

static bool stays(const struct file *f, const char *name)
{
    return *name == '/' && *f->how->from->cluster->data && !below_data(f->how, name);
}

static bool can_keep_name(const struct file *f, const char *name)
{
    return !f->is_inlined && *name != '/' && !strstr(name, "..");
}

static bool copy_has(const struct file *f, const char *name)
{
    return pfs_exists(f->how->to->data, pfs_pg_config_beside(f->name.s, name).s);
}

/* --- files ------------------------------------------------------------------------------------ */

/* The file that f refers to by this name, as a part of f. */
static struct file referred(const struct file *f, const char *name)
{
    struct file other = *f;

    other.path = pfs_pg_config_beside(f->path.s, name);
    other.is_inlined = true;
    other.depth++;
    return other;
}

static int add_file(struct file *f, bool optional)
{
    struct pfs_buf text;
    int err;

    if (f->depth > DEPTH_MAX)
        return pfs_fail(PFS_EINVAL, "%s: includes are nested too deeply", f->path.s);
    err = pfs_pg_config_read(f->how->from, f->path.s, &text);
    if (!err)
        err = add_text(f, (const char *)text.data);
    else if (optional && (err == PFS_ENOENT || err == PFS_EACCES || err == PFS_ENOTDIR))
        err = 0;
    pfs_buf_release(&text);
    return err;
}

/* Give it a file of its own in the copy. */
static int write_file(struct file f, const char *name, bool optional, const char *more)
{
    char *text = NULL;
    size_t len;
    int err;

    f.name = pfs_path("%s", name);
    f.is_inlined = false;
    f.out = open_memstream(&text, &len);
    if (!f.out)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = add_file(&f, optional);
    if (!err && more)
        err = add_text(&f, more);
    if (fclose(f.out) != 0 && !err)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = pfs_pg_replace_as_owner(f.how->to, name, text);
    free(text);
    return err;
}

static int include_file(const struct file *f, const char *name, bool kept, bool optional)
{
    struct file other = referred(f, name);

    return kept ? write_file(other, pfs_pg_config_beside(f->name.s, name).s, optional, NULL)
                : add_file(&other, optional);
}

static bool is_listed(const struct pfs_buf *names, const char *name)
{
    for (size_t at = 0; at < names->len; at += strlen((char *)names->data + at) + 1)
        if (strcmp((char *)names->data + at, name) == 0)
            return true;
    return false;
}

void pfs_pg_config_make_dir(const struct pfs_pg_cluster *to, const char *name)
{
    struct stat data;

    pfs_pg_owner_begin(to);
    if (stat(to->data, &data) == 0)
        (void)mkdir(pfs_path("%s/%s", to->data, name).s, data.st_mode & 0750);
    pfs_pg_owner_end();
}

/* See to it that the copy has the directory, with no files that the original has lost since. */
static int prepare_dir(const struct pfs_pg_cluster *to, const char *name, const struct pfs_buf *has)
{
    const struct pfs_path dir = pfs_path("%s/%s", to->data, name);
    struct pfs_buf old;
    int err;

    pfs_pg_config_make_dir(to, name);
    err = pfs_pg_config_list(&(struct pfs_pg_config_source){.cluster = to}, dir.s, &old);
    for (size_t at = 0; !err && at < old.len; at += strlen((char *)old.data + at) + 1)
        if (!is_listed(has, (char *)old.data + at))
            err = pfs_pg_remove_as_owner(to, pfs_path("%s/%s", name, (char *)old.data + at).s);
    pfs_buf_release(&old);
    return err;
}

static int include_dir(const struct file *f, const char *name, bool kept)
{
    struct pfs_buf all;
    int err = pfs_pg_config_list(f->how->from, pfs_pg_config_beside(f->path.s, name).s, &all);

    if (!err && kept)
        err = prepare_dir(f->how->to, pfs_pg_config_beside(f->name.s, name).s, &all);
    for (size_t at = 0; !err && at < all.len; at += strlen((char *)all.data + at) + 1)
        err = include_file(f, pfs_path("%s/%s", name, (char *)all.data + at).s, kept, false);
    pfs_buf_release(&all);
    return err;
}

static bool is_directive(const char *word)
{
    return !strcasecmp(word, "include") || !strcasecmp(word, "include_dir") ||
           !strcasecmp(word, "include_if_exists");
}

static int add_directive(const struct file *f, const char *line, const char *word, const char *name)
{
    const bool is_dir = strcasecmp(word, "include_dir") == 0;
    const bool kept = can_keep_name(f, name) && name[strspn(name, "./")] &&
                      (copy_has(f, name) || (is_dir && f->depth == 0 && !strcmp(name, "conf.d")));

    fprintf(f->out, "%s%s\n", kept || stays(f, name) ? "" : "# copied in by pagefs: ", line);
    if (stays(f, name))
        return 0;
    return is_dir ? include_dir(f, name, kept)
                  : include_file(f, name, kept, strcasecmp(word, "include") != 0);
}

/* --- lines of settings: NAME [=] VALUE -------------------------------------------------------- */

static bool is_among(const char *word, const char *const *list)
{
    while (*list && strcasecmp(word, *list) != 0)
        list++;
    return *list != NULL;
}

/* In single quotes, a quote follows another or a backslash. */
static struct pfs_path take_value(const char *at)
{
    struct pfs_path value;
    size_t len = 0;

    if (*at != '\'')
        return pfs_path("%.*s", (int)strcspn(at, SPACE "#"), at);
    for (at++; *at && (*at != '\'' || at[1] == '\'') && len < sizeof(value.s) - 1; at++) {
        at += (*at == '\'' || *at == '\\') && at[1];
        value.s[len++] = *at;
    }
    value.s[len] = '\0';
    return value;
}

struct pfs_path pfs_pg_config_split(const char *line, struct pfs_path *value)
{
    const char *at = line + strspn(line, SPACE);
    const size_t len = strcspn(at, SPACE "='#");

    *value = take_value(at + len + strspn(at + len, SPACE "="));
    return pfs_path("%.*s", (int)len, at);
}

static int add_setting(const struct file *f, const char *line)
{
    struct pfs_path value;
    const struct pfs_path name = pfs_pg_config_split(line, &value);
    const char *below = below_data(f->how, value.s);
    const bool is_place =
        is_among(name.s, PFS_ARGS("data_directory", "hba_file", "ident_file", "external_pid_file"));

    if (is_directive(name.s) && *value.s)
        return add_directive(f, line, name.s, value.s);
    if (below && is_among(name.s, PFS_ARGS("ssl_cert_file", "ssl_key_file", "ssl_ca_file",
                                           "ssl_crl_file", "ssl_crl_dir", "ssl_dh_params_file",
                                           "log_directory", "stats_temp_directory"))) {
        fprintf(f->out, "%s = '%s'\n", name.s, pfs_escaped(below, '\'').s);
        return 0;
    }
    if (f->how->from->warns && !is_place && *f->how->from_data &&
        (below || strstr(value.s, pfs_path("%s/", f->how->from_data).s)))
        pfs_notice("warning: %s in %s names the original's data directory: change it", name.s,
                   f->path.s);
    fprintf(f->out, "%s%s\n", is_place ? "#" : "", line);
    return 0;
}

/* --- lines of rules: fields, which are lists of tokens ---------------------------------------- */

/* In double quotes, two of them stand for one. */
struct pfs_path pfs_pg_config_token(const char **at)
{
    struct pfs_path token;
    bool quoted = false;
    size_t len = 0;
    const char *p;

    for (p = *at; *p && (quoted || !strchr(SPACE ",#", *p)); p++) {
        if (*p == '"' && !(quoted && p[1] == '"')) {
            quoted = !quoted;
            continue;
        }
        p += *p == '"';
        if (len < sizeof(token.s) - 1)
            token.s[len++] = *p;
    }
    token.s[len] = '\0';
    *at = p;
    return token;
}

/* A name that isn't kept gets the checksum of its path, which tells it from others. */
static int add_list(const struct file *f, const char *name)
{
    const char *slash = strrchr(name, '/');
    struct pfs_path given = pfs_path("%s", name);
    struct file list = referred(f, name);

    list.is_list = true;
    if (!stays(f, name) && (!can_keep_name(f, name) || (slash && !copy_has(f, name))))
        given = pfs_path("%s.%08x", slash ? slash + 1 : name,
                         pfs_crc32c(0, list.path.s, strlen(list.path.s)));
    fputs("@\"", f->out);
    for (const char *at = given.s; *at; at++)
        fprintf(f->out, "%s%c", *at == '"' ? "\"" : "", *at);
    fputc('"', f->out);
    return stays(f, name)
               ? 0
               : write_file(list, pfs_pg_config_beside(f->name.s, given.s).s, false, NULL);
}

static int add_rule(const struct file *f, const char *line)
{
    const char *at = line + strspn(line, SPACE);
    const struct pfs_path first = pfs_pg_config_token(&at);
    struct pfs_path token;
    int err = 0;

    at += strspn(at, SPACE);
    token = pfs_pg_config_token(&at);
    at += strspn(at, SPACE);
    if (!f->is_list && is_directive(first.s) && *token.s && (!*at || *at == '#'))
        return add_directive(f, line, first.s, token.s);
    for (at = line; !err && *at && *at != '#';) {
        const char *begin = at;

        token = pfs_pg_config_token(&at);
        at += at == begin;
        if (*begin == '@' && token.s[1])
            err = add_list(f, token.s + 1);
        else
            fwrite(begin, 1, (size_t)(at - begin), f->out);
    }
    fprintf(f->out, "%s\n", at);
    return err;
}

/* --- either kind ------------------------------------------------------------------------------ */

static int add_text(struct file *f, const char *text)
{
    int err = 0;

    while (!err && *text) {
        const size_t len = strcspn(text, "\n");
        char *line = pfs_text_of(text, len);

        if (!line)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        err = f->how->syntax == PFS_PG_RULES_FILE ? add_rule(f, line) : add_setting(f, line);
        free(line);
        text += len + (text[len] != '\0');
    }
    return err;
}

int pfs_pg_config_copy(const struct pfs_pg_config_copy *how, const char *path, const char *name)
{
    return write_file((struct file){.how = how, .path = pfs_path("%s", path)}, name,
                      how->more != NULL, how->more);
}
