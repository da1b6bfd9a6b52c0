#include "apps/csi/csi_mount_metrics.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include "apps/csi/csi_mount_dir.h"
#include "apps/csi/csi_mounts.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/path.h"
#include "fs/api/control_client.h"
#include "fs/api/prometheus.h"

#define ALL_MS 3000 /* for all answers to begin */
#define EACH_S 1

static int ask(void *mounts, const struct csi_mount *m)
{
    int volume, fd;

    if (m->state != CSI_MOUNT_SERVING)
        return 0;
    volume = open(pfs_path("%s/local", csi_mount_dir_of(m->target).s).s,
                  O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (volume < 0)
        return 0;
    if (pfs_control_ask(volume, "status", EACH_S, &fd) == 0 &&
        json_array_append_new(mounts,
                              json_pack("{s:s, s:s, s:i}", "claim", pfs_json_string(m->note, "id"),
                                        "target", m->target, "fd", fd)))
        close(fd);
    close(volume);
    return 0;
}

void csi_mount_metrics(FILE *f)
{
    const uint64_t until_ms = pfs_mono_ms() + ALL_MS;
    json_t *mounts = json_array(), *mount, *status;
    size_t i;

    (void)csi_mount_each(ask, mounts);
    json_array_foreach(mounts, i, mount) {
        struct pollfd answer = {.fd = (int)pfs_json_uint(mount, "fd"), .events = POLLIN};

        if (poll(&answer, 1, pfs_timeout_ms(pfs_mono_ms(), until_ms)) != 1)
            close(answer.fd);
        else if (pfs_control_answer(answer.fd, &status) == 0)
            json_object_set_new(mount, "status", status);
    }
    if (json_array_size(mounts) > 0)
        pfs_prometheus_put_mounts(f, mounts);
    json_decref(mounts);
}
