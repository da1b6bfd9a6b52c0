#include "apps/dev/config/dev_spec.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/child.h"
#include "base/notice.h"
#include "pg/policy/foreign_servers.h"

/* --- filling it ------------------------------------------------------------------------------- */

static const char *store(char **storage, const char *text)
{
    const char *copy = *storage;

    *storage = stpcpy(*storage, text) + 1;
    return copy;
}

/* An entry's texts follow it in the same allocation. */
int pfs_dev_spec_add(struct pfs_dev_spec *d, struct pfs_dev_entry e)
{
    const size_t text_bytes = strlen(e.subject) + strlen(e.value) + strlen(e.where) + 3;
    struct pfs_dev_entry *copy = malloc(sizeof(*copy) + text_bytes), **end = &d->entries;

    if (!copy)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    char *storage = (char *)(copy + 1);

    *copy = e;
    copy->subject = store(&storage, e.subject);
    copy->value = store(&storage, e.value);
    copy->where = store(&storage, e.where);
    copy->next = NULL;
    while (*end)
        end = &(*end)->next;
    *end = copy;
    return 0;
}

static int add_option(struct pfs_dev_spec *d, const char *option, enum pfs_dev_key key,
                      const char *subject, const char *value)
{
    const struct pfs_path where = pfs_path("pagefs dev init %s", option);

    return pfs_dev_spec_add(d, (struct pfs_dev_entry){key, subject, value, where.s,
                                                      .is_trusted = true, .is_option = true});
}

int pfs_dev_spec_add_options(struct pfs_dev_spec *d, const struct pfs_dev_options *o,
                             const struct pfs_dev_metadata *data)
{
    const char *role = *o->role ? o->role : data->role;
    int err = 0;

    /* Data that was imported for this role has it already. */
    if (*role && (o->superuser || strcmp(role, data->role) != 0))
        err = add_option(d, "--role", PFS_DEV_KEY_ROLE, role, data->database);
    if (!err && *role && o->superuser)
        err = add_option(d, "--superuser", PFS_DEV_KEY_SUPERUSER, role, "on");
    for (size_t i = 0; !err && i < o->settings.n; i++) {
        const char *setting = o->settings.items[i];
        const size_t len = strcspn(setting, "=");
        const struct pfs_path name = pfs_dev_setting_name(setting, len);

        if (*name.s && pfs_dev_setting_kind(name.s, "") != PFS_DEV_SETTING_RESERVED)
            err = add_option(d, "--set", PFS_DEV_KEY_SETTING, name.s, setting + len + 1);
    }
    return err;
}

void pfs_dev_spec_release(struct pfs_dev_spec *d)
{
    while (d->entries) {
        struct pfs_dev_entry *first = d->entries;

        d->entries = first->next;
        free(first);
    }
}

/* --- reading it ------------------------------------------------------------------------------- */

bool pfs_dev_entry_is(const struct pfs_dev_entry *e, enum pfs_dev_key key, const char *subject)
{
    return e->key == key && (!subject || strcmp(e->subject, subject) == 0);
}

const struct pfs_dev_entry *pfs_dev_spec_find(const struct pfs_dev_spec *d, enum pfs_dev_key key,
                                              const char *subject)
{
    const struct pfs_dev_entry *last = NULL;

    for (const struct pfs_dev_entry *e = d->entries; e; e = e->next)
        if (pfs_dev_entry_is(e, key, subject))
            last = e;
    return last;
}

const char *pfs_dev_spec_value(const struct pfs_dev_spec *d, enum pfs_dev_key key,
                               const char *subject)
{
    const struct pfs_dev_entry *e = pfs_dev_spec_find(d, key, subject);

    return e ? e->value : "";
}

const char *pfs_dev_spec_database(const struct pfs_dev_spec *d)
{
    for (const struct pfs_dev_entry *e = d->entries; e; e = e->next)
        if (e->key == PFS_DEV_KEY_DATABASE)
            return e->subject;
    return "";
}

static bool may_log_in(const struct pfs_dev_spec *d, const char *role)
{
    return strcmp(pfs_dev_spec_value(d, PFS_DEV_KEY_LOGIN, role), "off") != 0;
}

const char *pfs_dev_spec_role(const struct pfs_dev_spec *d, const char *database)
{
    const char *owner = pfs_dev_spec_value(d, PFS_DEV_KEY_OWNER, database);

    if (*owner && may_log_in(d, owner))
        return owner;
    for (const struct pfs_dev_entry *e = d->entries; e; e = e->next)
        if (e->key == PFS_DEV_KEY_ROLE && !e->is_option && may_log_in(d, e->subject))
            return e->subject;
    return "";
}

bool pfs_dev_spec_has_data(const struct pfs_dev_spec *d, const char *database)
{
    return pfs_dev_spec_find(d, PFS_DEV_KEY_DUMP, database) ||
           pfs_dev_spec_find(d, PFS_DEV_KEY_INIT, database);
}

void pfs_dev_entry_defer(const struct pfs_dev_entry *e, const char *what)
{
    pfs_notice("%s: %s could run programs as you, and is left out: read the file, and then run "
               "`pagefs dev up`",
               e->where, what);
}

/* --- settings --------------------------------------------------------------------------------- */

static bool matches_any(const char *text, const char *const *patterns)
{
    while (*patterns && fnmatch(*patterns, text, FNM_EXTMATCH) != 0)
        patterns++;
    return *patterns != NULL;
}

bool pfs_dev_setting_arms_dump(const char *name)
{
    return matches_any(name,
                       PFS_ARGS("cron.launch_active_jobs", "timescaledb.max_background_workers",
                                PFS_PG_FOREIGN_SERVERS));
}

enum pfs_dev_setting_kind pfs_dev_setting_kind(const char *name, const char *value)
{
    if (pfs_dev_setting_arms_dump(name))
        return PFS_DEV_SETTING_NEEDS_TRUST;
    if (matches_any(name, PFS_ARGS("listen_addresses", "port", "unix_socket_*", "data_directory",
                                   "@(config|hba|ident|external_pid)_file",
                                   "include?(_dir|_if_exists)", "pagefs.*")))
        return PFS_DEV_SETTING_RESERVED;
    if (strcmp(name, "search_path") == 0) /* it names schemas */
        return PFS_DEV_SETTING_HARMLESS;
    if (matches_any(name, PFS_ARGS("*command", "*librar*", "*_path", "*file?(name)", "*_dir*",
                                   "*provider", "*conninfo", "ssl*", "allow_*")))
        return PFS_DEV_SETTING_NEEDS_TRUST;
    /* Only an extension knows what its texts mean: plperl.on_init is code. */
    if (strchr(name, '.') && !matches_any(value, PFS_ARGS("on", "off", "true", "false",
                                                          "?(-)+([0-9.])?(ms|s|min|[kMG]B)")))
        return PFS_DEV_SETTING_NEEDS_TRUST;
    return PFS_DEV_SETTING_HARMLESS;
}

/* postgresql.conf takes no name with two dots. */
struct pfs_path pfs_dev_setting_name(const char *text, size_t len)
{
    struct pfs_path name = pfs_path("%.*s", (int)len, text);

    for (char *c = name.s; *c; c++)
        *c = (char)(*c == '-' ? '_' : tolower((unsigned char)*c));
    if (len > NAME_MAX ||
        !matches_any(name.s, PFS_ARGS("[a-z_]*([a-z0-9_])?(.[a-z_]*([a-z0-9_]))")))
        *name.s = '\0';
    return name;
}
