/* A spec, or *description*, is the desired configuration of a project's servers: roles, databases,
 * extensions and settings. It is a list of entries, which come from the options of `dev init` and
 * from files in the format of pagefs.conf(5). Where two entries set the same thing, the later one
 * wins.
 *
 * A committed file changes with `git switch`, so it may be a stranger's. Its entries are *trusted*
 * only in a command by which the user applies it, such as `dev up`. Other commands that start a
 * server skip each change through which the file's author could run a program. */
#ifndef PFS_APPS_DEV_CONFIG_DEV_SPEC_H
#define PFS_APPS_DEV_CONFIG_DEV_SPEC_H

#include "apps/cli/project_conf.h"
#include "apps/dev/config/dev_metadata.h"

enum pfs_dev_key {
    /* The entry's `subject` is "". */
    PFS_DEV_KEY_PORT,
    PFS_DEV_KEY_POSTGRES,
    /* The subject is the setting's name, in lower case. */
    PFS_DEV_KEY_SETTING,
    /* The subject is a database. */
    PFS_DEV_KEY_DATABASE, /* the database must exist */
    PFS_DEV_KEY_OWNER,
    PFS_DEV_KEY_LOCALE,
    PFS_DEV_KEY_EXTENSION, /* may be repeated; all entries apply */
    PFS_DEV_KEY_DUMP,
    PFS_DEV_KEY_INIT, /* may be repeated; all entries apply */
    /* The subject is a role. */
    /* The role must exist. The value is a database whose tables it may use, or "". */
    PFS_DEV_KEY_ROLE,
    PFS_DEV_KEY_PASSWORD,
    PFS_DEV_KEY_MEMBER_OF, /* may be repeated; all entries apply */
    PFS_DEV_KEY_LOGIN,     /* this and the following are "on" or "off" */
    PFS_DEV_KEY_CREATEDB,
    PFS_DEV_KEY_INHERIT,
    PFS_DEV_KEY_BYPASSRLS,
    PFS_DEV_KEY_CREATEROLE,
    PFS_DEV_KEY_REPLICATION,
    PFS_DEV_KEY_SUPERUSER,
};

struct pfs_dev_entry {
    enum pfs_dev_key key;
    const char *subject, *value; /* a path is absolute */
    const char *where;           /* for messages: FILE:LINE, or the option */
    bool is_trusted;
    bool is_option; /* it comes from an option of `dev init` */
    struct pfs_dev_entry *next;
};

/* A zeroed description is empty. */
struct pfs_dev_spec {
    struct pfs_dev_entry *entries;
};

/* Append a copy of an entry and its texts. Errors: PFS_ENOMEM. */
int pfs_dev_spec_add(struct pfs_dev_spec *d, struct pfs_dev_entry e) PFS_MUST_USE;
/* Append the entries that the options of `dev init` imply. data: the metadata of the branch to
 * which they will be applied. */
int pfs_dev_spec_add_options(struct pfs_dev_spec *d, const struct pfs_dev_options *o,
                             const struct pfs_dev_metadata *data) PFS_MUST_USE;
/* Append a file's entries (dev_conf_file.c). text: as base/textfile.h gives it. path: absolute.
 * Errors: PFS_EINVAL, with the path and the line; PFS_ENOMEM. */
int pfs_dev_spec_parse(struct pfs_dev_spec *d, const char *text, const char *path,
                       bool is_trusted) PFS_MUST_USE;
void pfs_dev_spec_release(struct pfs_dev_spec *d);

/* Whether an entry has this key and subject. subject NULL: any. */
bool pfs_dev_entry_is(const struct pfs_dev_entry *e, enum pfs_dev_key key, const char *subject);
/* The last entry with this key and subject; or NULL. */
const struct pfs_dev_entry *pfs_dev_spec_find(const struct pfs_dev_spec *d, enum pfs_dev_key key,
                                              const char *subject);
/* The value of the last entry with this key and subject; or "". */
const char *pfs_dev_spec_value(const struct pfs_dev_spec *d, enum pfs_dev_key key,
                               const char *subject);
/* The first database, which the URL names; or "". */
const char *pfs_dev_spec_database(const struct pfs_dev_spec *d);
/* The role for a database's URL: its owner, or else a file's first role that may log in; or "". */
const char *pfs_dev_spec_role(const struct pfs_dev_spec *d, const char *database);
/* Whether a database is initialized from a dump or by scripts. If `database` is NULL: whether any
 * database is. */
bool pfs_dev_spec_has_data(const struct pfs_dev_spec *d, const char *database);

/* Tell the user that an untrusted entry was left out. what: the change, as a noun. */
void pfs_dev_entry_defer(const struct pfs_dev_entry *e, const char *what);

enum pfs_dev_setting_kind {
    PFS_DEV_SETTING_HARMLESS,
    PFS_DEV_SETTING_NEEDS_TRUST, /* it may name a program, a library or a file, or contain code */
    PFS_DEV_SETTING_RESERVED,    /* where a server listens and has its files is up to pagefs */
};
/* Classify a setting. `name` must be in lower case. */
enum pfs_dev_setting_kind pfs_dev_setting_kind(const char *name, const char *value);
/* Whether this setting turns on what pagefs turns off in a dump: jobs or foreign servers. */
bool pfs_dev_setting_arms_dump(const char *name);
/* Normalize a setting's name: Work-Mem becomes work_mem. Returns "" if the text isn't a valid
 * name. */
struct pfs_path pfs_dev_setting_name(const char *text, size_t len);

#endif
