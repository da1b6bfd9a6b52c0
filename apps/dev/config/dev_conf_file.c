/* Reads the parts of pagefs.conf(5) that describe a project's servers. */
#include <stdlib.h>
#include <string.h>

#include "apps/dev/config/dev_spec.h"

#define NAME_BYTES_MAX 63 /* Postgres would truncate a longer one */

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
    struct pfs_conf_line line;
    enum conf_section section;
    struct pfs_path subject; /* of that section */
};

static int add(struct conf_reader *r, enum pfs_dev_key key, const char *subject, const char *value)
{
    return pfs_dev_spec_add(&r->own, (struct pfs_dev_entry){key, subject, value, r->line.where.s,
                                                            .is_trusted = r->is_trusted});
}

/* --- values ----------------------------------------------------------------------------------- */

static bool is_number_in(const char *text, long min, long max)
{
    char *end;
    const long n = strtol(text, &end, 10);

    return *text >= '1' && *text <= '9' && !*end && n >= min && n <= max;
}

static int convert_switch(struct pfs_path *value)
{
    bool is_on;
    const int err = pfs_conf_parse_switch(value->s, &is_on);

    if (!err)
        *value = pfs_path("%s", is_on ? "on" : "off");
    return err;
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

static int read_section(void *reader, const char *kind, const char *name)
{
    struct conf_reader *r = reader;
    const bool is_role = strcasecmp(kind, "role") == 0;

    r->subject = pfs_path("%s", name);
    if (strcasecmp(kind, "settings") == 0 && !*name) {
        r->section = SECTION_SETTINGS;
        return 0;
    }
    if (!is_role && strcasecmp(kind, "database") != 0)
        return pfs_fail(PFS_EINVAL,
                        "a section is [database NAME], [role NAME], [settings] or [rehearse]");
    r->section = is_role ? SECTION_ROLE : SECTION_DATABASE;
    const int err = convert(r, TYPE_NAME, &r->subject);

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
    const int err = pfs_conf_take_value(&r->line, false, &value);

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
        err = pfs_conf_take_value(&r->line, k->is_list, &value);
        if (!err)
            err = convert(r, k->type, &value);
        if (!err)
            err = (k->is_list ? add : add_once)(r, k->key, r->subject.s, value.s);
    } while (!err && k->is_list && pfs_conf_take_comma(&r->line));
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

static int read_assignment(void *reader, const char *key)
{
    struct conf_reader *r = reader;
    const struct pfs_path name = pfs_dev_setting_name(key, strlen(key));

    if (!*name.s)
        return pfs_fail(PFS_EINVAL, "a key has only letters, digits, underscores and a dot");
    return r->section == SECTION_SETTINGS ? read_setting(r, name.s) : read_key(r, name.s);
}

int pfs_dev_spec_parse(struct pfs_dev_spec *d, const char *text, const char *path, bool is_trusted)
{
    struct conf_reader r = {.path = path, .is_trusted = is_trusted};
    const struct pfs_conf_handler handler = {false, read_section, read_assignment, &r};
    int err = pfs_conf_parse(text, path, &handler, &r.line);

    for (const struct pfs_dev_entry *e = r.own.entries; !err && e; e = e->next)
        err = pfs_dev_spec_add(d, *e);
    pfs_dev_spec_release(&r.own);
    return err;
}
