/* Checks that the given mount options can be combined. */
#include <stdlib.h>
#include <string.h>

#include "fs/node/mount_options.h"
#include "net/address.h"
#include "net/zones.h"

/* Each must be a host and a port. The details are checked when connecting. */
static int check_safekeepers(const struct pfs_mount_options *opt)
{
    const char *next = opt->safekeepers;
    char address[PFS_ADDRESS_MAX];
    int n = 0, more;

    while (next && (more = pfs_mount_options_address(&next, address)) != 0) {
        const char *colon = strrchr(address, ':');

        if (more < 0 || !colon || colon == address || !colon[1])
            return pfs_fail(PFS_EINVAL,
                            "option safekeepers=%s: must be HOST:PORT+HOST:PORT+HOST:PORT, with a "
                            "port for each",
                            opt->safekeepers);
        n++;
    }
    if (n > PFS_MEMBERS_MAX)
        return pfs_fail(PFS_EINVAL, "option safekeepers: at most %d can be given", PFS_MEMBERS_MAX);
    return 0;
}

static int check_listen(const char *address)
{
    char host[PFS_HOST_MAX], port[8];
    int err = address ? pfs_address_split(address, host, port) : 0;

    return err ? pfs_context(err, "listen") : 0;
}

static int check_zone(struct pfs_mount_options *opt)
{
    const char *usual = pfs_zone_from_environment();

    if (!opt->zone && usual && !(opt->zone = strdup(usual)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return opt->zone ? pfs_zone_check(opt->zone) : 0;
}

static int check(struct pfs_mount_options *opt, bool mounts)
{
    int err = check_listen(opt->listen);

    if (!err)
        err = check_zone(opt);
    if (err)
        return err;
    if (opt->safekeepers && strcmp(opt->safekeepers, "none") == 0) {
        free(opt->safekeepers);
        opt->safekeepers = NULL;
        opt->leaves_safekeepers = true;
    }
    if (!!opt->snapshot + !!opt->lsn + !!opt->time > 1)
        return pfs_fail(PFS_EINVAL, "options snapshot, lsn and time each name a state: only one of "
                                    "them can be given");
    if (opt->snapshot && opt->branch)
        return pfs_fail(PFS_EINVAL,
                        "options branch=%s and snapshot=%s: a snapshot belongs to one branch "
                        "anyway, so leave branch out",
                        opt->branch, opt->snapshot);
    if (opt->snapshot || opt->lsn || opt->time)
        opt->readonly = true;
    if (!!opt->ca + !!opt->cert + !!opt->key != 0 && !(opt->ca && opt->cert && opt->key))
        return pfs_fail(PFS_EINVAL, "options ca, cert and key go together: all three files are "
                                    "needed for TLS");
    if (opt->readonly && opt->takeover)
        return pfs_fail(PFS_EINVAL, "option takeover: a read-only mount can't take over");
    if (opt->takeover_from && (opt->takeover || opt->readonly || !opt->branch))
        return pfs_fail(PFS_EINVAL, "option takeover_from: only for a writable mount with branch=, "
                                    "and not with takeover, which fences any writer");
    if (opt->writer && strchr(opt->writer, '+'))
        return pfs_fail(PFS_EINVAL, "option writer=%s: the name can't contain '+'", opt->writer);
    if (opt->isolate && !opt->branch && !opt->snapshot && !opt->lsn && !opt->time)
        return pfs_fail(PFS_EINVAL, "option isolate: say what to mount, with branch= or snapshot=");
    if ((opt->leaves_safekeepers || opt->ignores_move) && (!mounts || opt->offline))
        return pfs_fail(
            PFS_EINVAL,
            "options safekeepers=none and ignore=moved: only for mounts, and not with offline");
    if (opt->standby && mounts)
        return pfs_fail(PFS_EINVAL, "option standby: only for pagefs-pageserver");
    if (opt->pageservers && mounts)
        return pfs_fail(PFS_EINVAL, "option pageservers: only for pagefs-pageserver --volumes; a "
                                    "mount names them in its URL, pagefs://HOST+HOST/NAME");
    if (opt->readers && !opt->pageservers)
        return pfs_fail(PFS_EINVAL, "option readers: only for pagefs-pageserver --volumes with the "
                                    "option pageservers");
    if (opt->supervise && ((opt->readonly && !opt->isolate) || !mounts))
        return pfs_fail(PFS_EINVAL, "option supervise: only for writable mounts, or with isolate");
    opt->takeover |= opt->standby;
    if (opt->readonly && opt->offline && (opt->home || opt->served))
        return pfs_fail(
            PFS_EINVAL,
            "option offline: a read-only mount reads from the store, so it needs the store");
    if (opt->offline && opt->safekeepers)
        return pfs_fail(PFS_EINVAL, "option offline: not for a volume with safekeepers");
    if (opt->offline && opt->takeover)
        return pfs_fail(PFS_EINVAL, "options offline and takeover: a takeover needs the store");
    if (opt->max_upload_lag_s && (opt->offline || !mounts))
        return pfs_fail(PFS_EINVAL, "option max_upload_lag: only for mounts, and not with offline, "
                                    "which writes without the store");
    return check_safekeepers(opt);
}

int pfs_mount_options_check(struct pfs_mount_options *opt)
{
    return check(opt, true);
}

int pfs_mount_options_check_pageserver(struct pfs_mount_options *opt)
{
    return check(opt, false);
}
