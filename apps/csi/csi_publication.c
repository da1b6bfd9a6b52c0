#include "apps/csi/csi_publication.h"

#include <stdlib.h>
#include <string.h>

#include "apps/csi/csi_class.h"
#include "apps/csi/csi_pod.h"
#include "fs/node/mount_options.h"
#include "fs/node/options_list.h"

#define FLAG_MAX   1024
#define MODE(name) CSI__V1__VOLUME_CAPABILITY__ACCESS_MODE__MODE__##name

/* None of these names a file, an address or a state, takes a branch over or weakens an fsync. */
static const char harmless[] =
    " ro rw defaults atime noatime relatime strictatime nodiratime lazytime exec noexec nosuid"
    " nodev sync async dirsync noxattr cache noscratch scratch_size nodiskcache noawake nopriority"
    " spin threads memtable block_cache flush_journal pool pool_idle context ";

static int add_flag(struct csi_publication *p, const char *name, const char *value)
{
    if (!*name && !value)
        return 0;
    if (strchr(name, ' ') || !strstr(harmless, pfs_path(" %s ", name).s))
        return pfs_fail(PFS_EINVAL, "the mount option %.32s isn't allowed; allowed options:%.*s",
                        name, (int)strlen(harmless) - 1, harmless);
    if (value && strpbrk(value, "\"\\"))
        return pfs_fail(PFS_EINVAL, "the mount option %s has a quote or a backslash", name);
    p->readonly |= strcmp(name, "ro") == 0;
    if (strcmp(name, "ro") == 0 || strcmp(name, "rw") == 0)
        return 0;
    p->flags = pfs_path("%s,%s%s%s", p->flags.s, name, value ? "=" : "",
                        value ? pfs_escaped(value, ',').s : "");
    return pfs_path_check(p->flags.s) == 0
               ? 0
               : pfs_fail(PFS_EINVAL, "there are too many mount options");
}

/* Each may be a list. They are written anew, so that the mount reads just what was checked. */
static int read_flags(const Csi__V1__VolumeCapability__MountVolume *mount,
                      struct csi_publication *p)
{
    struct pfs_mount_options parsed;
    char text[FLAG_MAX + 1], *value;
    int err = 0;

    for (size_t i = 0; i < mount->n_mount_flags && !err; i++) {
        const char *list = mount->mount_flags[i];

        if (strlen(list) > FLAG_MAX)
            return pfs_fail(PFS_EINVAL, "a mount option is too long");
        while (list && !err)
            err = pfs_options_next(&list, text, &value)
                      ? pfs_fail(PFS_EINVAL, "a mount option has a quote that isn't closed")
                      : add_flag(p, text, value);
    }
    if (err)
        return err;
    pfs_mount_options_init(&parsed);
    err = pfs_mount_options_add(&parsed, p->flags.s, false);
    pfs_mount_options_release(&parsed);
    return err;
}

static int read_group(const char *text, gid_t *out)
{
    char *end;
    const unsigned long long group = strtoull(text, &end, 10);

    if (*text && (*text < '0' || *text > '9' || *end || group >= CSI_NO_GROUP))
        return pfs_fail(PFS_EINVAL, "the volume's group must be a number, not '%.32s'", text);
    *out = *text ? (gid_t)group : CSI_NO_GROUP;
    return 0;
}

static int read_access(Csi__V1__VolumeCapability *capability, struct csi_publication *p)
{
    const int err = csi_capabilities_check(&capability, capability ? 1 : 0, false);

    if (err)
        return err == PFS_ENOTSUP ? PFS_EBUSY : err;
    p->readonly |= capability->access_mode->mode == MODE(SINGLE_NODE_READER_ONLY) ||
                   capability->access_mode->mode == MODE(MULTI_NODE_READER_ONLY);
    return 0;
}

static bool is_text(const char *bytes)
{
    json_t *text = strlen(bytes) < PATH_MAX ? json_string(bytes) : NULL;
    const bool valid = text != NULL;

    json_decref(text);
    return valid;
}

int csi_publication_check(const char *id, const char *path)
{
    if (!*id)
        return pfs_fail(PFS_EINVAL, "the volume's id is missing");
    if (!*path)
        return pfs_fail(PFS_EINVAL, "the path is missing");
    if (!is_text(id) || !is_text(path))
        return pfs_fail(PFS_EINVAL, "the volume's id or the path is too long, or isn't UTF-8");
    return 0;
}

int csi_publication_read(const Csi__V1__NodePublishVolumeRequest *request,
                         struct csi_publication *out)
{
    const char *ephemeral = CSI_VALUE(request, volume_context, CSI_KUBELET_KEY "ephemeral");
    Csi__V1__VolumeCapability *capability = request->volume_capability;
    struct csi_id id;
    int err;

    *out = (struct csi_publication){.id = request->volume_id,
                                    .target = request->target_path,
                                    .is_inline = ephemeral && strcmp(ephemeral, "true") == 0,
                                    .readonly = request->readonly};
    if ((err = csi_publication_check(out->id, out->target)) ||
        (err = read_access(capability, out)) || (err = read_flags(capability->mount, out)) ||
        (err = read_group(capability->mount->volume_mount_group, &out->group)))
        return err;
    if (*out->target != '/')
        return pfs_fail(PFS_EINVAL, "the target path must be absolute");
    if (csi_id_parse(out->id, &id) != 0)
        return 0;
    out->readonly |= id.is_snapshot;
    /* An unpublish has only the id to tell them apart. */
    return out->is_inline
               ? pfs_fail(PFS_EINVAL, "%s isn't a valid id for an inline volume", out->id)
               : 0;
}
