/* Formats the mount options as text, for libfuse, mount(2) and the volume. */
#include <stdio.h>

#include "base/text_builder.h"
#include "fs/node/mount_options.h"

static const char *allow_text(enum pfs_allow allow, bool is_root)
{
    if (allow == PFS_ALLOW_DEFAULT)
        allow = is_root ? PFS_ALLOW_OTHER : PFS_ALLOW_OWNER;
    return allow == PFS_ALLOW_OTHER ? ",allow_other" : allow == PFS_ALLOW_ROOT ? ",allow_root" : "";
}

const char *pfs_mount_options_source(const struct pfs_mount_options *opt)
{
    return opt->served ? opt->served : opt->home ? opt->home : opt->volume;
}

int pfs_mount_options_for_fuse(const struct pfs_mount_options *opt, bool is_root, char **out)
{
    struct pfs_buf buf;
    struct pfs_text_builder text = {.buf = &buf};

    pfs_buf_init(&buf, 256 * 1024);
    pfs_text_builder_printf(&text, "subtype=pagefs,default_permissions,max_read=%u",
                            (unsigned)PFS_IO_MAX);
    /* libfuse defaults to nosuid,nodev; mounts by root normally have neither. But in a past state,
     * programs may still have suid bits that they have lost since. */
    if (is_root)
        pfs_text_builder_add(&text, opt->snapshot || opt->lsn || opt->time ? ",dev" : ",suid,dev");
    pfs_text_builder_add(&text, allow_text(opt->allow, is_root));
    pfs_text_builder_add(&text, opt->readonly ? ",ro" : ",rw");
    if (opt->atime == PFS_ATIME_NOATIME)
        pfs_text_builder_add(&text, ",noatime");
    if (opt->kernel.len)
        pfs_text_builder_printf(&text, ",%.*s", (int)opt->kernel.len, (char *)opt->kernel.data);
    pfs_text_builder_add(&text, ",fsname=");
    pfs_text_builder_add_escaped(&text, pfs_mount_options_source(opt));
    if (!text.err)
        text.err = pfs_buf_add(&buf, "", 1);
    if (text.err)
        pfs_buf_release(&buf);
    else
        *out = (char *)buf.data;
    return text.err;
}

int pfs_mount_options_point(const struct pfs_mount_options *opt, char **out)
{
    const char *at = opt->lsn ? opt->lsn : opt->time;
    int n = 0;

    *out = NULL;
    if (opt->snapshot)
        n = asprintf(out, "%s", opt->snapshot);
    else if (at)
        n = asprintf(out, "%s@%s", opt->branch ? opt->branch : "", at);
    return n < 0 ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}
