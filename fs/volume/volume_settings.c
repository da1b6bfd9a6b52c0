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
    bool had_moves, had_slices;
    int err = pfs_volume_setting_find(name, &setting);

    if (!err)
        err = pfs_volume_edit(vol, &draft);
    if (err)
        return err;
    had_moves = draft.delta_moves;
    had_slices = draft.sliced_layers;
    pfs_metric_set(setting, &draft, value);
    if (had_moves && !draft.delta_moves)
        err = pfs_fail(
            PFS_EINVAL,
            "delta_moves can't be turned off, because the volume's history may contain them. "
            "For an older pagefs, copy the files to a volume made by: mkfs.pagefs "
            "--no-delta-moves");
    else if (had_slices && !draft.sliced_layers)
        err =
            pfs_fail(PFS_EINVAL,
                     "sliced_layers can't be turned off, because the volume may have such layers. "
                     "For an older pagefs, copy the files to a volume made by: mkfs.pagefs "
                     "--no-sliced-layers");
    else if (draft.delta_moves != had_moves || draft.sliced_layers != had_slices)
        pfs_catalog_unindex(&draft); /* so it is stored and sent whole, with its new version */
    return pfs_volume_finish(vol, &draft, err);
}

unsigned pfs_catalog_layer_style(const struct pfs_catalog *c)
{
    return (c->sliced_layers ? PFS_LAYER_SLICED : 0) | (c->light_compression ? PFS_LAYER_LIGHT : 0);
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
