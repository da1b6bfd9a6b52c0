#include "apps/dev/commands/dev_init_options.h"

#include <errno.h>
#include <stdlib.h>

#include "apps/dev/config/dev_postgresql_conf.h"
#include "base/json_fields.h"
#include "base/notice.h"

/* --- remembered options ----------------------------------------------------------------------- */

static const char *text_or_null(const char *text)
{
    return *text ? text : NULL;
}

/* An option that isn't given keeps its value. */
static void remember_text(char option[PATH_MAX], const char *given)
{
    if (given && *given)
        pfs_set_text(option, PATH_MAX, given);
}

int dev_options_remember(struct pfs_dev_options *options, const struct cmd_pg_options *o)
{
    char bindir[PATH_MAX] = "";
    int err = 0;

    if (o->pg.bindir && !realpath(o->pg.bindir, bindir))
        return pfs_fail_errno(errno, "%s/postgres", o->pg.bindir);
    if (o->forget)
        pfs_dev_options_clear(options);
    remember_text(options->bindir, bindir);
    remember_text(options->database, o->database);
    remember_text(options->role, o->role);
    remember_text(options->locale, o->locale);
    remember_text(options->excluded_schemas, o->excluded_schemas.s);
    remember_text(options->excluded_extensions, o->excluded_extensions.s);
    options->superuser |= o->superuser;
    options->keep_going |= o->keep_going;
    for (unsigned i = 0; !err && i < o->pg.settings.n; i++)
        err = pfs_dev_options_set(options, o->pg.settings.all[i]);
    return err;
}

int dev_options_recall(const struct pfs_dev_options *options, struct cmd_pg_options *o)
{
    int err = 0;

    o->pg.bindir = text_or_null(options->bindir);
    o->database = text_or_null(options->database);
    o->role = text_or_null(options->role);
    o->locale = text_or_null(options->locale);
    o->excluded_schemas = pfs_path("%s", options->excluded_schemas);
    o->excluded_extensions = pfs_path("%s", options->excluded_extensions);
    o->superuser = options->superuser;
    o->keep_going = options->keep_going;
    pfs_pg_settings_release(&o->pg.settings);
    o->pg.settings.n = 0;
    for (size_t i = 0; !err && i < options->settings.n; i++)
        err = pfs_pg_settings_add(&o->pg.settings, "%s", options->settings.items[i]);
    return err;
}

int dev_call_keep_names(const struct dev_call *c)
{
    const struct pfs_path root = dev_root(&c->project, PFS_DEV_IMPORTED);
    struct pfs_dev_metadata metadata;
    int err = pfs_dev_metadata_read(root.s, &metadata);
    struct pfs_dev_options *options = pfs_dev_metadata_options(&metadata);
    const bool lacks_a_name = !*options->database || !*options->role;

    if (!*options->database)
        remember_text(options->database, c->db.database.s);
    if (!*options->role)
        remember_text(options->role, c->db.role.s);
    if (!err && lacks_a_name && *metadata.secret) /* a damaged file is left to the next import */
        err = pfs_dev_metadata_save(root.s, &metadata);
    pfs_dev_metadata_release(&metadata);
    return err;
}

/* --- only options ----------------------------------------------------------------------------- */

bool dev_options_need_no_load(const struct cmd_pg_options *o)
{
    if (o->database || o->locale || o->pg.bindir || o->keep_going || o->forget)
        return false;
    if (*o->excluded_schemas.s || *o->excluded_extensions.s)
        return false;
    return o->superuser || o->role || o->pg.settings.n > 0;
}

static int check_options(const struct dev_project *p, const struct pfs_dev_metadata *metadata)
{
    struct pfs_dev_spec d = {0};
    struct pfs_pg_cluster cluster;
    int err = dev_cluster_find(p, PFS_DEV_IMPORTED, metadata->bindir, &cluster);

    if (!err)
        err = pfs_dev_spec_add_options(&d, &metadata->options, metadata);
    for (const struct pfs_dev_entry *e = d.entries; !err && e; e = e->next)
        if (e->key == PFS_DEV_KEY_SETTING)
            err = pfs_dev_setting_check(&cluster, e);
    pfs_dev_spec_release(&d);
    return err;
}

int dev_options_change(struct dev_call *c, const struct cmd_pg_options *o,
                       const struct pfs_dev_metadata *before)
{
    struct dev_project *p = &c->project;
    const struct pfs_path root = dev_root(p, PFS_DEV_IMPORTED);
    struct pfs_dev_metadata metadata;
    int err = pfs_dev_metadata_read(root.s, &metadata);

    if (!err)
        err = dev_options_remember(pfs_dev_metadata_options(&metadata), o);
    if (!err)
        err = check_options(p, &metadata);
    if (!err)
        err = dev_follow_git(p);
    if (!err && o->superuser && !*metadata.options.role) { /* a login finds out who is meant */
        err = dev_call_start(c);
        remember_text(metadata.options.role, c->db.role.s);
    }
    if (!err)
        err = pfs_dev_metadata_save(root.s, &metadata);
    pfs_dev_metadata_release(&metadata);
    if (!err)
        err = dev_call_print_url(c);
    const struct pfs_error why = pfs_err_save();

    if (err && pfs_dev_metadata_save(root.s, before))
        pfs_notice("warning: %s", pfs_err_message());
    return pfs_err_restore(err, &why);
}
