#include "apps/dev/config/dev_postgresql_conf.h"

#include <string.h>

#include "base/notice.h"
#include "base/textfile.h"
#include "pg/cluster/owner.h"
#include "pg/config/config_values.h"

#define CONFIG           "postgresql.conf"
#define CONFIG_BYTES_MAX (4 << 20)
#define MARK             " # pagefs dev"

static bool counts(const struct pfs_dev_spec *d, const struct pfs_dev_entry *e)
{
    return e == pfs_dev_spec_find(d, PFS_DEV_KEY_SETTING, e->subject);
}

int pfs_dev_setting_check(const struct pfs_pg_cluster *c, const struct pfs_dev_entry *e)
{
    char unused[64];
    int err = pfs_pg_cluster_ask(c, unused, sizeof(unused), "postgres", "-C", "port", "-D", "/",
                                 "-c", "config_file=/dev/null", "-c",
                                 pfs_path("%s=%s", e->subject, e->value).s, NULL);

    if (!err && strchr(e->value, '\n'))
        err = pfs_fail(PFS_EIO, "its value must be one line");
    return err ? pfs_context(err, "%s: %s", e->where, e->subject) : 0;
}

/* --- the file --------------------------------------------------------------------------------- */

static int add_line(struct pfs_buf *text, const char *line, size_t len)
{
    const int err = pfs_buf_add(text, line, len);

    return err ? err : pfs_buf_add(text, "\n", 1);
}

static struct pfs_path line_for(const struct pfs_dev_entry *e)
{
    return pfs_path("%s = '%s'" MARK, e->subject, pfs_escaped(e->value, '\'').s);
}

/* Copy the lines that aren't ours. Ours become entries, with the whole line as the value. */
static int split(const char *text, struct pfs_buf *others, struct pfs_dev_spec *ours)
{
    int err = 0;

    while (!err && *text) {
        const size_t len = strcspn(text, "\n");

        if (len > strlen(MARK) && strncmp(text + len - strlen(MARK), MARK, strlen(MARK)) == 0) {
            const struct pfs_path line = pfs_path("%.*s", (int)len, text);
            const struct pfs_path name = pfs_path("%.*s", (int)strcspn(text, " "), text);

            err = pfs_dev_spec_add(ours, (struct pfs_dev_entry){PFS_DEV_KEY_SETTING, name.s, line.s,
                                                                .where = "removed"});
        } else {
            err = add_line(others, text, len);
        }
        text += len + (text[len] == '\n');
    }
    return err;
}

/* Decide whether a setting's new value is taken. Returns 1 if so, and 0 to keep the old one. */
static int accepts(const struct pfs_pg_cluster *c, const struct pfs_dev_entry *e)
{
    int err;

    if (!e->is_trusted && pfs_dev_setting_kind(e->subject, e->value) != PFS_DEV_SETTING_HARMLESS) {
        pfs_dev_entry_defer(e, e->subject);
        return 0;
    }
    err = pfs_dev_setting_check(c, e);
    if (err && e->is_option) { /* it suits the import, which may be of another version */
        pfs_notice("warning: %s", pfs_err_message());
        return 0;
    }
    return err ? err : 1;
}

static int add_setting(const struct pfs_pg_cluster *c, const struct pfs_dev_entry *e,
                       const char *old_line, struct pfs_dev_pgconf_change *out)
{
    const struct pfs_path line = line_for(e);
    const int changes = strcmp(line.s, old_line) == 0 ? 0 : accepts(c, e);
    int err;

    if (changes < 0)
        return changes;
    if (!changes)
        return *old_line ? add_line(&out->after, old_line, strlen(old_line)) : 0;
    err = pfs_dev_spec_add(&out->changed, *e);
    return err ? err : add_line(&out->after, line.s, strlen(line.s));
}

int pfs_dev_pgconf_write(const struct pfs_pg_cluster *c, const struct pfs_dev_spec *d,
                         struct pfs_dev_pgconf_change *out)
{
    struct pfs_dev_spec old = {0};
    int err;

    *out = (struct pfs_dev_pgconf_change){0};
    pfs_buf_init(&out->before, CONFIG_BYTES_MAX);
    pfs_buf_init(&out->after, CONFIG_BYTES_MAX);
    err = pfs_textfile_read_in(c->data, CONFIG, &out->before);
    if (!err)
        err = split((char *)out->before.data, &out->after, &old);
    for (const struct pfs_dev_entry *e = d->entries; !err && e; e = e->next)
        if (counts(d, e))
            err = add_setting(c, e, pfs_dev_spec_value(&old, e->key, e->subject), out);
    for (const struct pfs_dev_entry *e = old.entries; !err && e; e = e->next)
        if (!pfs_dev_spec_find(d, e->key, e->subject))
            err = pfs_dev_spec_add(&out->changed, *e);
    pfs_dev_spec_release(&old);
    if (err || !out->changed.entries)
        return err;
    err = pfs_buf_add(&out->after, "", 1);
    return err ? err : pfs_pg_replace_as_owner(c, CONFIG, (char *)out->after.data);
}

int pfs_dev_pgconf_revert(const struct pfs_pg_cluster *c,
                          const struct pfs_dev_pgconf_change *change)
{
    return pfs_pg_replace_as_owner(c, CONFIG, (char *)change->before.data);
}

int pfs_dev_pgconf_add_arming_settings(const struct pfs_pg_cluster *c, struct pfs_pg_settings *out)
{
    struct pfs_buf text, others;
    struct pfs_dev_spec ours = {0};
    int err;

    pfs_buf_init(&text, CONFIG_BYTES_MAX);
    pfs_buf_init(&others, CONFIG_BYTES_MAX);
    err = pfs_textfile_read_in(c->data, CONFIG, &text);
    if (!err)
        err = split((char *)text.data, &others, &ours);
    for (const struct pfs_dev_entry *e = ours.entries; !err && e; e = e->next) {
        char value[32];

        if (pfs_dev_setting_arms_dump(e->subject) && sscanf(e->value, "%*s = '%31[^']", value) == 1)
            err = pfs_pg_settings_add(out, "%s=%s", e->subject, value);
    }
    pfs_dev_spec_release(&ours);
    pfs_buf_release(&others);
    pfs_buf_release(&text);
    return err;
}

void pfs_dev_pgconf_release(struct pfs_dev_pgconf_change *change)
{
    pfs_buf_release(&change->before);
    pfs_buf_release(&change->after);
    pfs_dev_spec_release(&change->changed);
}

/* --- the server ------------------------------------------------------------------------------- */

bool pfs_dev_pgconf_needs_restart(struct pfs_pg_session *s, const struct pfs_dev_spec *d)
{
    for (const struct pfs_dev_entry *e = d->entries; e; e = e->next) {
        char context[32];

        if (pfs_dev_setting_arms_dump(e->subject)) /* it is on the server's command line */
            return true;
        if (pfs_pg_sql(s, "select context from pg_settings where lower(name) = $1", e->subject,
                       context, sizeof(context)))
            return true;
        if (strcmp(context, "postmaster") == 0)
            return true;
    }
    return false;
}

int pfs_dev_pgconf_blame(int err, const struct pfs_dev_spec *d)
{
    struct pfs_path all = {""};

    for (const struct pfs_dev_entry *e = d->entries; e; e = e->next)
        if (counts(d, e))
            all = pfs_path("%.300s, %s (%s)", all.s, e->subject, basename(e->where));
    return *all.s ? pfs_context(err, "Postgres doesn't work with %s", all.s + strlen(", ")) : err;
}

void pfs_dev_pgconf_warn(const struct pfs_pg_cluster *c, const struct pfs_dev_spec *d)
{
    json_t *line = pfs_pg_values_of_last_start(c), *files = NULL;
    struct pfs_pg_cluster configured = *c;

    snprintf(configured.config, sizeof(configured.config), "%s/" CONFIG, c->data);
    (void)!pfs_pg_values_read(&configured, NULL, &files);
    for (const struct pfs_dev_entry *e = d->entries; e; e = e->next) {
        if (!counts(d, e))
            continue;
        const char *forced = pfs_pg_value(line, e->subject, e->value);

        if (strcmp(forced, e->value) != 0)
            pfs_notice("warning: %s: pagefs runs this server with %s = '%s'", e->where, e->subject,
                       forced);
        else if (pfs_pg_value_is_altered(files, e->subject))
            pfs_notice("warning: %s: it has no effect until you run ALTER SYSTEM RESET %s",
                       e->where, e->subject);
    }
    json_decref(line);
    json_decref(files);
}
