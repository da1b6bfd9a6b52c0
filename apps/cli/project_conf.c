#include "apps/cli/project_conf.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/json.h"
#include "base/textfile.h"

#define BLANKS         " \t"
#define FILE_BYTES_MAX (64 << 10)
#define LINE_BYTES_MAX 1000 /* so that a value fits a struct pfs_path, even with escapes */

int pfs_conf_read(const char *path, char **text)
{
    struct pfs_buf buf;
    struct stat st;
    int err;

    *text = NULL;
    if (lstat(path, &st) != 0)
        return errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", path);
    if (!S_ISREG(st.st_mode)) /* a committed link could lead to the user's other files */
        return pfs_fail(PFS_EINVAL, "%s must be a regular file, not a link or a directory", path);
    pfs_buf_init(&buf, FILE_BYTES_MAX);
    err = pfs_textfile_read(path, &buf);
    if (!err && !(*text = strdup((const char *)buf.data)))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_buf_release(&buf);
    return err;
}

/* --- values ----------------------------------------------------------------------------------- */

static bool is_comment(const char *at)
{
    return (*at == '#' || *at == ';') && strchr(BLANKS, at[-1]);
}

/* Go past this character, if it is the next one. */
static bool take_char(struct pfs_conf_line *line, char c)
{
    line->at += strspn(line->at, BLANKS);
    if (*line->at != c)
        return false;
    line->at++;
    return true;
}

static int expect_end(const struct pfs_conf_line *line)
{
    const char *rest = line->at + strspn(line->at, BLANKS);

    if (!*rest || is_comment(rest))
        return 0;
    return pfs_fail(
        PFS_EINVAL,
        "the line should end before \"%s\"; put a value that has quotes in single quotes", rest);
}

/* Two quotes stand for one. */
static int take_quoted(struct pfs_conf_line *line, char *out)
{
    const char quote = *line->at++;

    for (; *line->at; line->at++) {
        if (*line->at == quote && *++line->at != quote)
            return 0;
        *out++ = *line->at;
    }
    return pfs_fail(PFS_EINVAL, "the closing %c is missing", quote);
}

/* Take a text in quotes, or else all up to a comment or one of the characters in `stops`. */
static int take_value(struct pfs_conf_line *line, const char *stops, struct pfs_path *out)
{
    struct pfs_path bare = {""};

    *out = bare;
    line->at += strspn(line->at, BLANKS);
    if (*line->at == '"' || *line->at == '\'')
        return take_quoted(line, out->s);
    for (char *to = bare.s; *line->at && !strchr(stops, *line->at) && !is_comment(line->at);)
        *to++ = *line->at++;
    *out = pfs_path("%s", pfs_textfile_trim(bare.s));
    return 0;
}

int pfs_conf_take_value(struct pfs_conf_line *line, bool is_list, struct pfs_path *out)
{
    return take_value(line, is_list ? "," : "", out);
}

bool pfs_conf_take_comma(struct pfs_conf_line *line)
{
    return take_char(line, ',');
}

int pfs_conf_parse_switch(const char *value, bool *out)
{
    static const char *const words[] = {"off", "on", "no", "yes", "false", "true", "0", "1", NULL};

    for (size_t i = 0; words[i]; i++) {
        if (strcasecmp(value, words[i]) == 0) {
            *out = i % 2;
            return 0;
        }
    }
    return pfs_fail(PFS_EINVAL, "it must be yes or no, not %s", value);
}

/* --- lines ------------------------------------------------------------------------------------ */

struct conf_parser {
    const struct pfs_conf_handler *handler;
    struct pfs_conf_line *line;
    bool is_wanted; /* the current section is the handler's */
};

static int parse_heading(struct conf_parser *p)
{
    struct pfs_path kind, name;
    int err = take_value(p->line, BLANKS "]", &kind);

    if (!err)
        err = take_value(p->line, "]", &name);
    if (!err && !take_char(p->line, ']'))
        err = pfs_fail(PFS_EINVAL, "the closing ] is missing");
    if (err)
        return err;
    const bool is_rehearse = strcasecmp(kind.s, PFS_CONF_REHEARSE_SECTION) == 0 && !*name.s;

    p->is_wanted = is_rehearse == p->handler->is_for_rehearsals;
    if (p->is_wanted)
        err = p->handler->on_section(p->handler->ctx, kind.s, name.s);
    return err ? err : expect_end(p->line);
}

static int parse_assignment(const struct conf_parser *p)
{
    const size_t len = strcspn(p->line->at, "=");
    struct pfs_path written = pfs_path("%.*s", (int)len, p->line->at);
    const char *key = pfs_textfile_trim(written.s);
    int err;

    p->line->at += len;
    if (!*key || strpbrk(key, BLANKS) || !take_char(p->line, '='))
        return pfs_fail(PFS_EINVAL, "a line must be KEY = VALUE, a [section] or a # comment");
    err = p->handler->on_key(p->handler->ctx, key);
    return err ? pfs_context(err, "%s", key) : expect_end(p->line);
}

static int check_text(const char *text, size_t len)
{
    if (len > LINE_BYTES_MAX)
        return pfs_fail(PFS_EINVAL, "a line may have at most %d bytes", LINE_BYTES_MAX);
    json_t *as_json = json_stringn(text, len);
    const bool is_utf8 = as_json != NULL;

    json_decref(as_json);
    return is_utf8 ? 0
                   : pfs_fail(PFS_EINVAL, "the line isn't UTF-8: save the file in that encoding");
}

static int parse_line(struct conf_parser *p, const char *text, size_t len)
{
    struct pfs_path copy = pfs_path("%.*s", (int)len, text);
    const char *start = pfs_textfile_trim(copy.s);
    int err = p->is_wanted ? check_text(text, len) : 0;

    if (err)
        return err;
    p->line->at = start;
    if (strncmp(start, "<<<<<<<", 7) == 0)
        err = pfs_fail(PFS_EINVAL, "resolve this merge conflict");
    else if (take_char(p->line, '['))
        err = parse_heading(p);
    else if (p->is_wanted && *start && *start != '#' && *start != ';')
        err = parse_assignment(p);
    p->line->at = NULL;
    return err;
}

int pfs_conf_parse(const char *text, const char *path, const struct pfs_conf_handler *handler,
                   struct pfs_conf_line *line)
{
    struct conf_parser p = {handler, line, .is_wanted = !handler->is_for_rehearsals};
    int err = 0;

    for (unsigned number = 1; !err && *text; number++) {
        const size_t len = strcspn(text, "\n");

        line->where = pfs_path("%s:%u", path, number);
        err = parse_line(&p, text, len);
        text += len + (text[len] == '\n');
    }
    return err ? pfs_context(err, "%s", line->where.s) : 0;
}
