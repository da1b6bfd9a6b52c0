#include "apps/csi/csi_class.h"

#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/bytes.h"
#include "base/timetext.h"
#include "fs/volume/volume_dir.h"

#define OF_SIDECARS "csi.storage.k8s.io/"
#define PERCENT_MAX 1000
#define MODE(name)  CSI__V1__VOLUME_CAPABILITY__ACCESS_MODE__MODE__##name

/* --- parameters ------------------------------------------------------------------------------- */

int csi_point_copy(const char *text, char point[CSI_POINT_MAX + 1])
{
    text += *text == '@';
    if (strlen(text) > CSI_POINT_MAX)
        return pfs_fail(PFS_EINVAL, "a point can have at most %d bytes", CSI_POINT_MAX);
    strcpy(point, text);
    return 0;
}

/* For a branch, 0 would mean the volume's retention; a nanosecond keeps nothing. */
static int parse_retention(const char *text, uint64_t *ns)
{
    const int err = strcmp(text, "0") == 0 ? 0 : pfs_duration_parse(text, 0, ns);

    *ns = pfs_min64(pfs_max64(*ns, 1), INT64_MAX);
    return err;
}

static int parse_percent(const char *text, uint64_t *percent)
{
    *percent = strspn(text, "0123456789") == strlen(text) ? strtoull(text, NULL, 10) : 0;
    if (*percent < 1 || *percent > PERCENT_MAX)
        return pfs_fail(PFS_EINVAL, "'%.80s' is not a number from 1 to %d", text, PERCENT_MAX);
    return 0;
}

static int parse_page_size(const char *text, uint64_t *bytes)
{
    const int err = pfs_size_parse(text, 1, bytes);

    return err ? err : pfs_page_size_check(*bytes);
}

static int parse_parameter(const char *key, const char *value, bool is_snapshot,
                           struct csi_class *class)
{
    if (strncmp(key, OF_SIDECARS, strlen(OF_SIDECARS)) == 0)
        return 0;
    if (strcmp(key, "point") == 0)
        return csi_point_copy(value, class->point);
    if (is_snapshot)
        return pfs_fail(PFS_EINVAL, "it is unknown; a snapshot has only: point");
    if (strcmp(key, "retention") == 0)
        return parse_retention(value, &class->retention_ns);
    if (strcmp(key, "historyPercent") == 0)
        return parse_percent(value, &class->history_percent);
    if (strcmp(key, "pageSize") == 0)
        return parse_page_size(value, &class->page_size);
    return pfs_fail(
        PFS_EINVAL,
        "it is unknown; the parameters are: retention, historyPercent, pageSize, point");
}

int csi_class_parse(Csi__V1__Pair *const *parameters, size_t n, bool is_snapshot,
                    struct csi_class *out)
{
    *out = (struct csi_class){0};
    for (size_t i = 0; i < n; i++)
        if (parse_parameter(parameters[i]->key, parameters[i]->value, is_snapshot, out))
            return pfs_context(PFS_EINVAL, "the parameter '%.80s'", parameters[i]->key);
    return 0;
}

bool csi_class_equal(const struct csi_class *a, const struct csi_class *b)
{
    return a->retention_ns == b->retention_ns && a->history_percent == b->history_percent &&
           a->page_size == b->page_size && strcmp(a->point, b->point) == 0;
}

/* --- capabilities ----------------------------------------------------------------------------- */

static int check_capability(const Csi__V1__VolumeCapability *c, bool is_read_only)
{
    if (c->access_type_case == CSI__V1__VOLUME_CAPABILITY__ACCESS_TYPE_BLOCK)
        return pfs_fail(PFS_ENOTSUP, "pagefs isn't a block device: use volumeMode Filesystem");
    switch (c->access_mode->mode) {
    case MODE(SINGLE_NODE_READER_ONLY):
    case MODE(MULTI_NODE_READER_ONLY):
        return 0;
    case MODE(SINGLE_NODE_WRITER):
    case MODE(SINGLE_NODE_SINGLE_WRITER):
    case MODE(MULTI_NODE_SINGLE_WRITER):
        return is_read_only ? pfs_fail(PFS_ENOTSUP, "a snapshot can only be read") : 0;
    default:
        return pfs_fail(PFS_ENOTSUP, "a claim has one writer at a time: use the access mode "
                                     "ReadWriteOnce, ReadWriteOncePod or ReadOnlyMany");
    }
}

int csi_capabilities_check(Csi__V1__VolumeCapability *const *capabilities, size_t n,
                           bool is_read_only)
{
    int err = n ? 0 : pfs_fail(PFS_EINVAL, "the volume's capabilities are missing");

    for (size_t i = 0; i < n; i++)
        if (!capabilities[i]->access_mode || !capabilities[i]->access_type_case)
            return pfs_fail(PFS_EINVAL, "a capability lacks its access type or mode");
    for (size_t i = 0; i < n && !err; i++)
        err = check_capability(capabilities[i], is_read_only);
    return err;
}
