/* A branch's *metadata* (dev.json) is the configuration that belongs with its data: which Postgres
 * programs to run, and the database and role in its URL. The metadata is stored in the branch's
 * root directory, so copies inherit it, and a reset replaces it along with the data. */
#ifndef PFS_APPS_DEV_CONFIG_DEV_METADATA_H
#define PFS_APPS_DEV_CONFIG_DEV_METADATA_H

#include "apps/dev/text_list.h"
#include "base/path.h"
#include "pg/sql/passwords.h"

#define PFS_DEV_METADATA_FILE "dev.json"

/* The options that `dev init` remembers for the next import. "": it wasn't given. */
struct pfs_dev_options {
    char bindir[PATH_MAX];
    char database[PATH_MAX];
    char role[PATH_MAX];
    char locale[PATH_MAX];
    char excluded_schemas[PATH_MAX];    /* separated by commas */
    char excluded_extensions[PATH_MAX]; /* separated by commas */
    bool superuser;
    bool keep_going;
    struct pfs_text_list settings; /* NAME=VALUE, with each name once */
};

enum pfs_dev_source {
    PFS_DEV_SOURCE_UNRECORDED, /* written by release 0.5, which always loaded a dump */
    PFS_DEV_SOURCE_DUMP,
    PFS_DEV_SOURCE_EMPTY, /* `dev init` without a dump */
};

struct pfs_dev_metadata {
    /* Passwords are derived from it. "": no import is complete, or the file can't be read. */
    char secret[sizeof(struct pfs_pg_password)];
    char bindir[PATH_MAX];   /* of Postgres' programs; "": search for them */
    char database[PATH_MAX]; /* in the URL; "": the first login guesses it */
    char role[PATH_MAX];     /* the role in the URL; "": the first login guesses it */
    enum pfs_dev_source source;
    /* No dump was ever loaded into this data, so its scheduled jobs are the project's own. Release
     * 0.7 didn't record this. */
    bool has_own_jobs;
    /* No server has run on this import, or on a copy of it. The first one gets the subscriptions
     * that the project's scripts have created. */
    bool is_unclaimed;
    char *conf;       /* the text of the pagefs.conf that was last applied; or NULL */
    bool has_options; /* see pfs_dev_metadata_options() */
    struct pfs_dev_options options;
    struct json_t *stored; /* private: the file's content */
};

/* Read the metadata in a branch's root directory. If the file is missing or damaged, *out is
 * zeroed. Release it in any case. Errors: PFS_ENOMEM. */
int pfs_dev_metadata_read(const char *root, struct pfs_dev_metadata *out) PFS_MUST_USE;
/* Store the metadata durably. c->secret must be set. */
int pfs_dev_metadata_save(const char *root, const struct pfs_dev_metadata *c) PFS_MUST_USE;
/* Free the memory that *c owns. */
void pfs_dev_metadata_release(struct pfs_dev_metadata *c);

/* Set c->conf to a copy of the text, which may be NULL. Errors: PFS_ENOMEM. */
int pfs_dev_metadata_set_conf(struct pfs_dev_metadata *c, const char *text) PFS_MUST_USE;

/* Whether the data has come from a dump. */
bool pfs_dev_metadata_has_dump(const struct pfs_dev_metadata *c);

/* Return the options of `dev init` in *c, to read or change. Release 0.5 stored no options, but the
 * stored values of its imports are exactly what the user specified, so they are used as the
 * options. */
struct pfs_dev_options *pfs_dev_metadata_options(struct pfs_dev_metadata *c);
/* Add a setting, NAME=VALUE, or replace the one of that name. Errors: PFS_ENOMEM. */
int pfs_dev_options_set(struct pfs_dev_options *o, const char *setting) PFS_MUST_USE;
/* Forget all options. */
void pfs_dev_options_clear(struct pfs_dev_options *o);

#endif
