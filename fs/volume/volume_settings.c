#include "fs/volume/volume_settings.h"

#include <stdio.h>
#include <string.h>

#include "fs/store/layer/layer.h"
#include "fs/volume/catalog/catalog_impl.h"
#include "fs/volume/volume_impl.h"

#define ROW(type, field, name, unit, help)                                                         \
    {name, PFS_GAUGE, unit, help, PFS_METRIC_AT(struct pfs_catalog, field)},

const struct pfs_metric pfs_volume_settings[] = {PFS_VOLUME_SETTINGS(ROW){0}};

const char *pfs_volume_setting_label(const struct pfs_metric *setting)
{
    return strcmp(setting->name, "keep_ns") == 0 ? "keep_time" : setting->name;
}

int pfs_volume_setting_find(const char *name, const struct pfs_metric **out)
{
    char names[256] = "";
    size_t len = 0;

    for (const struct pfs_metric *m = pfs_volume_settings; m->name; m++) {
        const char *label = pfs_volume_setting_label(m);

        *out = m;
        if (strcmp(m->name, name) == 0 || strcmp(label, name) == 0)
            return 0;
        if (len < sizeof(names))
            len += (size_t)snprintf(names + len, sizeof(names) - len, " %s", label);
    }
    return pfs_fail(PFS_EINVAL, "a volume has no setting '%s'; it has:%s", name, names);
}

int pfs_volume_set(struct pfs_volume *vol, const char *name, uint64_t value)
{
    const struct pfs_metric *setting;
    struct pfs_catalog draft;
    int err = pfs_volume_setting_find(name, &setting);

    if (!err)
        err = pfs_volume_edit(vol, &draft);
    if (err)
        return err;
    pfs_metric_set(setting, &draft, value);
    if (strcmp(setting->name, "keep_ns") == 0 || strcmp(setting->name, "keep_bytes") == 0)
        draft.retention_is_strict = true;
    return pfs_volume_finish(vol, &draft, 0);
}

unsigned pfs_catalog_layer_style(const struct pfs_catalog *c)
{
    return c->light_compression ? PFS_LAYER_LIGHT : 0;
}

uint32_t pfs_volume_direct_branch(const struct pfs_volume *vol)
{
    return vol->direct_branch;
}

int pfs_volume_grant(struct pfs_volume *vol, const char *who, unsigned give, unsigned take)
{
    struct pfs_catalog draft;
    const int err = pfs_volume_edit(vol, &draft);

    return err ? err
               : pfs_volume_finish(vol, &draft, pfs_grants_change(&draft.grants, who, give, take));
}
