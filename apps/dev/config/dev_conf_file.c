/* Reads pagefs.conf(5):
 *
 *     port = 5432               # keys of the project come before the first section
 *     [database shop]
 *     extensions = citext, "uuid-ossp"
 *     [role "the app"]
 *     password = 'it''s #1'
 *     [settings]
 *     work_mem = 16MB
 *
 * A comment begins with # or ; at the start of a line or after a blank. Whatever isn't understood
 * is an error, so that a misspelt key can't go unnoticed. */
#include <stdlib.h>
#include <string.h>

#include "apps/dev/config/dev_spec.h"
#include "apps/dev/dev_state.h"
#include "base/textfile.h"

#define BLANKS         " \t"
#define NAME_BYTES_MAX 63   /* Postgres would truncate a longer one */
#define LINE_BYTES_MAX 1000 /* so that a value fits a struct pfs_path, even with escapes */

enum conf_section { SECTION_TOP, SECTION_DATABASE, SECTION_ROLE, SECTION_SETTINGS };
enum conf_type { TYPE_TEXT, TYPE_NAME, TYPE_PATH, TYPE_SWITCH, TYPE_PORT, TYPE_VERSION };

static const struct conf_key {
    const char *name;
    enum conf_section section;
    enum pfs_dev_key key;
    enum conf_type type;
    bool is_list;
} keys[] = {
    {"port", SECTION_TOP, PFS_DEV_KEY_PORT, TYPE_PORT, false},
    {"postgres", SECTION_TOP, PFS_DEV_KEY_POSTGRES, TYPE_VERSION, false},
    {"owner", SECTION_DATABASE, PFS_DEV_KEY_OWNER, TYPE_NAME, false},
    {"locale", SECTION_DATABASE, PFS_DEV_KEY_LOCALE, TYPE_TEXT, false},
    {"extensions", SECTION_DATABASE, PFS_DEV_KEY_EXTENSION, TYPE_NAME, true},
    {"dump", SECTION_DATABASE, PFS_DEV_KEY_DUMP, TYPE_PATH, false},
    {"init", SECTION_DATABASE, PFS_DEV_KEY_INIT, TYPE_PATH, true},
    {"password", SECTION_ROLE, PFS_DEV_KEY_PASSWORD, TYPE_TEXT, false},
    {"member_of", SECTION_ROLE, PFS_DEV_KEY_MEMBER_OF, TYPE_NAME, true},
    {"login", SECTION_ROLE, PFS_DEV_KEY_LOGIN, TYPE_SWITCH, false},
    {"createdb", SECTION_ROLE, PFS_DEV_KEY_CREATEDB, TYPE_SWITCH, false},
    {"inherit", SECTION_ROLE, PFS_DEV_KEY_INHERIT, TYPE_SWITCH, false},
    {"bypassrls", SECTION_ROLE, PFS_DEV_KEY_BYPASSRLS, TYPE_SWITCH, false},
    {"createrole", SECTION_ROLE, PFS_DEV_KEY_CREATEROLE, TYPE_SWITCH, false},
    {"replication", SECTION_ROLE, PFS_DEV_KEY_REPLICATION, TYPE_SWITCH, false},
    {"superuser", SECTION_ROLE, PFS_DEV_KEY_SUPERUSER, TYPE_SWITCH, false},
    {0},
};

struct conf_reader {
    struct pfs_dev_spec own; /* this file's entries */
    const char *path;
    bool is_trusted;
    struct pfs_path where;
    enum conf_section section;
    struct pfs_path subject; /* of that section */
    const char *at;          /* in the line */
};

static int add(struct conf_reader *r, enum pfs_dev_key key, const char *subject, const char *value)
{
    return pfs_dev_spec_add(&r->own, (struct pfs_dev_entry){key, subject, value, r->where.s,
                                                            .is_trusted = r->is_trusted});
}

/* --- values ----------------------------------------------------------------------------------- */

static bool is_comment(const char *at)
{
    return (*at == '#' || *at == ';') && strchr(BLANKS, at[-1]);
}

/* Go past this character, if it is the next one. */
static bool take_char(struct conf_reader *r, char c)
{
    r->at += strspn(r->at, BLANKS);
    if (*r->at != c)
        return false;
    r->at++;
    return true;
}

static int expect_end(const struct conf_reader *r)
{
    const char *rest = r->at + strspn(r->at, BLANKS);

    if (!*rest || is_comment(rest))
        return 0;
    return pfs_fail(
        PFS_EINVAL,
        "the line should end before \"%s\"; put a value that has quotes in single quotes", rest);
}

/* Two quotes stand for one. */
static int take_quoted(struct conf_reader *r, char *out)
{
    const char quote = *r->at++;

    for (; *r->at; r->at++) {
        if (*r->at == quote && *++r->at != quote)
            return 0;
        *out++ = *r->at;
    }
    return pfs_fail(PFS_EINVAL, "the closing %c is missing", quote);
}

/* Take a text in quotes, or else all up to a comment or one of the characters in `stops`. */
static int take_value(struct conf_reader *r, const char *stops, struct pfs_path *out)
{
    struct pfs_path bare = {""};

    *out = bare;
    r->at += strspn(r->at, BLANKS);
    if (*r->at == '"' || *r->at == '\'')
        return take_quoted(r, out->s);
    for (char *to = bare.s; *r->at && !strchr(stops, *r->at) && !is_comment(r->at);)
        *to++ = *r->at++;
    *out = pfs_path("%s", pfs_textfile_trim(bare.s));
    return 0;
}

static bool is_number_in(const char *text, long min, long max)
{
    char *end;
    const long n = strtol(text, &end, 10);

    return *text >= '1' && *text <= '9' && !*end && n >= min && n <= max;
}

static int convert_switch(struct pfs_path *value)
{
    static const char *const words[] = {"off", "on", "no", "yes", "false", "true", "0", "1", NULL};

    for (size_t i = 0; words[i]; i++) {
        if (strcasecmp(value->s, words[i]) == 0) {
            *value = pfs_path("%s", words[i % 2]);
            return 0;
        }
    }
    return pfs_fail(PFS_EINVAL, "it must be yes or no, not %s", value->s);
}

/* Check a value, and give it the form that entries have. */
static int convert(const struct conf_reader *r, enum conf_type type, struct pfs_path *value)
{
    const char *text = value->s;

    if (!*text)
        return pfs_fail(PFS_EINVAL, "a %s is missing", type == TYPE_NAME ? "name" : "value");
    if (type == TYPE_NAME && strlen(text) > NAME_BYTES_MAX)
        return pfs_fail(PFS_EINVAL, "a name may have at most %d bytes", NAME_BYTES_MAX);
    if (type == TYPE_PORT && !is_number_in(text, 1, UINT16_MAX))
        return pfs_fail(PFS_EINVAL, "it must be a number from 1 to 65535; only `pagefs dev up "
                                    "--listen` takes a host");
    if (type == TYPE_VERSION && !is_number_in(text, 10, 99))
        return pfs_fail(PFS_EINVAL, "it must be a major version, such as 17");
    if (type == TYPE_PATH && strstr(text, "://"))
        return pfs_fail(PFS_EINVAL, "it must be a path; `pagefs dev init URL` copies a server");
    if (type == TYPE_PATH && *text != '/')
        *value = pfs_path("%.*s%s", (int)(basename(r->path) - r->path), r->path, text);
    return type == TYPE_SWITCH ? convert_switch(value) : 0;
}

/* --- lines ------------------------------------------------------------------------------------ */

static int read_section(struct conf_reader *r)
{
    struct pfs_path kind;
    int err = take_value(r, BLANKS "]", &kind);

    if (!err)
        err = take_value(r, "]", &r->subject);
    if (err)
        return err;
    if (!take_char(r, ']'))
        return pfs_fail(PFS_EINVAL, "the closing ] is missing");
    if (strcasecmp(kind.s, "settings") == 0 && !*r->subject.s) {
        r->section = SECTION_SETTINGS;
        return 0;
    }
    const bool is_role = strcasecmp(kind.s, "role") == 0;

    if (!is_role && strcasecmp(kind.s, "database") != 0)
        return pfs_fail(PFS_EINVAL, "a section is [database NAME], [role NAME] or [settings]");
    r->section = is_role ? SECTION_ROLE : SECTION_DATABASE;
    err = convert(r, TYPE_NAME, &r->subject);
    return err ? err : add(r, is_role ? PFS_DEV_KEY_ROLE : PFS_DEV_KEY_DATABASE, r->subject.s, "");
}

/* After a merge, either of two lines could be the one that is meant. */
static int add_once(struct conf_reader *r, enum pfs_dev_key key, const char *subject,
                    const char *value)
{
    const struct pfs_dev_entry *earlier = pfs_dev_spec_find(&r->own, key, subject);

    if (earlier)
        return pfs_fail(PFS_EINVAL, "line %s has it already", strrchr(earlier->where, ':') + 1);
    return add(r, key, subject, value);
}

static int read_setting(struct conf_reader *r, const char *name)
{
    struct pfs_path value;
    const int err = take_value(r, "", &value);

    if (err)
        return err;
    if (strcmp(name, "port") == 0)
        return pfs_fail(PFS_EINVAL, "it belongs before the first section");
    if (pfs_dev_setting_kind(name, value.s) == PFS_DEV_SETTING_RESERVED)
        return pfs_fail(PFS_EINVAL, "pagefs decides where a server listens and which files it "
                                    "reads: remove this, and see `pagefs dev up --listen`");
    return add_once(r, PFS_DEV_KEY_SETTING, name, value.s);
}

static int read_values(struct conf_reader *r, const struct conf_key *k)
{
    struct pfs_path value;
    int err;

    do {
        err = take_value(r, k->is_list ? "," : "", &value);
        if (!err)
            err = convert(r, k->type, &value);
        if (!err)
            err = (k->is_list ? add : add_once)(r, k->key, r->subject.s, value.s);
    } while (!err && k->is_list && take_char(r, ','));
    return err;
}

static int read_key(struct conf_reader *r, const char *name)
{
    struct pfs_path known = {""};

    for (const struct conf_key *k = keys; k->name; k++) {
        if (k->section != r->section)
            continue;
        if (strcmp(k->name, name) == 0)
            return read_values(r, k);
        known = pfs_path("%s%s%s", known.s, *known.s ? ", " : "", k->name);
    }
    return pfs_fail(PFS_EINVAL, "unknown key; %s, there are: %s",
                    r->section == SECTION_TOP ? "before the first section" : "in this section",
                    known.s);
}

static int read_assignment(struct conf_reader *r)
{
    const size_t len = strcspn(r->at, "=");
    struct pfs_path written = pfs_path("%.*s", (int)len, r->at);
    const char *key = pfs_textfile_trim(written.s);
    const struct pfs_path name = pfs_dev_setting_name(key, strlen(key));
    int err;

    r->at += len;
    if (!*name.s || !take_char(r, '='))
        return pfs_fail(PFS_EINVAL, "a line must be KEY = VALUE, a [section] or a # comment");
    err = r->section == SECTION_SETTINGS ? read_setting(r, name.s) : read_key(r, name.s);
    return err ? pfs_context(err, "%s", key) : 0;
}

static int read_line(struct conf_reader *r, const char *text, size_t len)
{
    struct pfs_path line = pfs_path("%.*s", (int)len, text);
    int err = 0;

    if (len > LINE_BYTES_MAX)
        return pfs_fail(PFS_EINVAL, "a line may have at most %d bytes", LINE_BYTES_MAX);
    if (!pfs_dev_state_can_store(line.s))
        return pfs_fail(PFS_EINVAL, "the line isn't UTF-8: save the file in that encoding");
    r->at = pfs_textfile_trim(line.s);
    if (strncmp(r->at, "<<<<<<<", 7) == 0) {
        err = pfs_fail(PFS_EINVAL, "resolve this merge conflict");
    } else if (*r->at && *r->at != '#' && *r->at != ';') {
        err = take_char(r, '[') ? read_section(r) : read_assignment(r);
        if (!err)
            err = expect_end(r);
    }
    r->at = NULL;
    return err;
}

int pfs_dev_spec_parse(struct pfs_dev_spec *d, const char *text, const char *path, bool is_trusted)
{
    struct conf_reader r = {.path = path, .is_trusted = is_trusted};
    int err = 0;

    for (unsigned number = 1; !err && *text; number++) {
        const size_t len = strcspn(text, "\n");

        r.where = pfs_path("%s:%u", path, number);
        err = read_line(&r, text, len);
        text += len + (text[len] == '\n');
    }
    for (const struct pfs_dev_entry *e = r.own.entries; !err && e; e = e->next)
        err = pfs_dev_spec_add(d, *e);
    pfs_dev_spec_release(&r.own);
    return err ? pfs_context(err, "%s", r.where.s) : 0;
}
