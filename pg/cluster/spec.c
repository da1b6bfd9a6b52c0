#include "pg/cluster/spec.h"

#include <stdio.h>
#include <string.h>

const char *pfs_pg_spec_manager(const struct pfs_pg_spec *spec)
{
    return *spec->manager ? spec->manager : PFS_PG_BY_USER;
}

bool pfs_pg_spec_is_by(const struct pfs_pg_spec *spec, const char *manager)
{
    return strcmp(pfs_pg_spec_manager(spec), manager) == 0;
}

bool pfs_pg_spec_is_restarted(const struct pfs_pg_spec *spec)
{
    return pfs_pg_spec_is_by(spec, PFS_PG_BY_USER) || pfs_pg_spec_is_by(spec, PFS_PG_BY_GRANT);
}

struct pfs_pg_needs pfs_pg_user_needs(bool by_grant)
{
    return (struct pfs_pg_needs){.manager = by_grant ? PFS_PG_BY_GRANT : PFS_PG_BY_USER,
                                 .is_delegated = by_grant};
}

struct pfs_path pfs_pg_spec_setting(const struct pfs_pg_spec *spec)
{
    return pfs_path(
        PFS_PG_SPEC_SETTING "=%s,%s,%s", spec->role == PFS_PG_ORIGINAL ? "original" : "copy",
        spec->mode == PFS_PG_STANDBY ? "standby" : "primary", pfs_pg_spec_manager(spec));
}

static bool take_word(const char **text, const char *word)
{
    const size_t len = strcspn(*text, ",");

    if (len != strlen(word) || strncmp(*text, word, len) != 0)
        return false;
    *text += len + ((*text)[len] == ',');
    return true;
}

/* What a later version may have written counts as the most harmless: a copy that we don't start. */
static void read_record(struct pfs_pg_spec *spec, const char *text)
{
    *spec = (struct pfs_pg_spec){PFS_PG_COPY, PFS_PG_STANDBY, PFS_PG_BY_COMMAND, true};
    if (take_word(&text, "original"))
        spec->role = PFS_PG_ORIGINAL;
    else if (!take_word(&text, "copy"))
        return;
    if (take_word(&text, "primary"))
        spec->mode = PFS_PG_PRIMARY;
    else if (!take_word(&text, "standby"))
        return;
    snprintf(spec->manager, sizeof(spec->manager), "%.*s", (int)strcspn(text, ","), text);
}

void pfs_pg_spec_read(struct pfs_pg_spec *spec, const char *setting)
{
    static const char name[] = PFS_PG_SPEC_SETTING "=";

    /* What follows the record is the user's. */
    if (!spec->is_recorded && strncmp(setting, name, strlen(name)) == 0)
        read_record(spec, setting + strlen(name));
}
