/* The settings of a volume, one row each. A row defines the setting's field in struct pfs_catalog,
 * its place in VOLUME/refs, and everything that `pagefs settings` knows about it. */
#ifndef PFS_VOLUME_SETTINGS_H
#define PFS_VOLUME_SETTINGS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/metrics.h"

/* The columns are the field's type and name, and then the setting's name, unit and help text for
 * users.
 *
 * History is kept while it is younger than `retention_ns` and, if `retention_bytes` isn't 0, while
 * its journal is smaller than `retention_bytes`. If only `retention_ns` is 0, there is no age
 * limit. If both are 0, only the head is kept. Unless the retention is *strict*, the oldest history
 * is given up when space is short (fs/volume/space/history_trim.h). `keep_journal` keeps a second
 * copy of history, from which the volume can be recovered. */
#define PFS_VOLUME_SETTINGS(SETTING)                                                               \
    SETTING(uint64_t, retention_ns, "keep_ns", PFS_UNIT_NS, "how long history is kept")            \
    SETTING(uint64_t, retention_bytes, "keep_bytes", PFS_UNIT_BYTES,                               \
            "maximum size of the journal kept as history; 0: no limit")                            \
    SETTING(bool, keep_journal, "keep_journal", PFS_UNIT_SWITCH,                                   \
            "keep journal in object storage even if layers there contain it")                      \
    SETTING(uint64_t, hourly, "hourly", PFS_UNIT_NONE, "hourly snapshots to keep")                 \
    SETTING(uint64_t, daily, "daily", PFS_UNIT_NONE, "daily snapshots to keep")                    \
    SETTING(uint64_t, weekly, "weekly", PFS_UNIT_NONE, "weekly snapshots to keep")                 \
    SETTING(uint64_t, quota_bytes, "quota_bytes", PFS_UNIT_BYTES,                                  \
            "maximum size of all branches together; 0: no limit")                                  \
    SETTING(uint64_t, branch_quota_bytes, "branch_quota_bytes", PFS_UNIT_BYTES,                    \
            "maximum size of each branch but the default one and its standbys; 0: no limit")       \
    SETTING(uint64_t, max_branches, "max_branches", PFS_UNIT_NONE,                                 \
            "maximum number of branches; 0: no limit")                                             \
    SETTING(uint64_t, user_branches, "user_branches", PFS_UNIT_NONE,                               \
            "maximum number of branches of each user; 0: no limit")                                \
    SETTING(bool, direct_io, "direct_io", PFS_UNIT_SWITCH,                                         \
            "the default branch's files bypass the kernel's cache; see pg tune")                   \
    SETTING(bool, light_compression, "light_compression", PFS_UNIT_SWITCH,                         \
            "compress new layers less, so that cold scans are faster")                             \
    SETTING(bool, retention_is_strict, "keep_strict", PFS_UNIT_SWITCH,                             \
            "keep the whole retention even if writes fail; turned on by setting a retention")

extern const struct pfs_metric pfs_volume_settings[]; /* the last one has no name */

/* A setting's label: the name that users see. It differs from the setting's name for `keep_ns`,
 * whose value users write with a unit. */
const char *pfs_volume_setting_label(const struct pfs_metric *setting);

/* Find a setting by its name or its label. Errors: PFS_EINVAL; the message lists all labels. */
int pfs_volume_setting_find(const char *name, const struct pfs_metric **out) PFS_MUST_USE;

struct pfs_catalog;
struct pfs_volume;

/* The style in which new layers are written under these settings (fs/store/layer/layer.h). */
unsigned pfs_catalog_layer_style(const struct pfs_catalog *c);

/* The branch to which direct_io applies; 0: it is off. Threads: any; takes no lock. */
uint32_t pfs_volume_direct_branch(const struct pfs_volume *vol);

#endif
