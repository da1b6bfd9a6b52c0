#include "fs/node/quorum_notice.h"

#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"

#define POLL_NS       PFS_NS_PER_S
#define TELL_AFTER_NS (2 * PFS_NS_PER_S)

/* List the missing safekeepers: "127.0.0.1:5454 (connection refused), …". */
static void name_missing(struct pfs_quorum *quorum, char *buf, size_t size)
{
    json_t *status = pfs_quorum_status(quorum), *list, *sk;
    size_t i, len = 0;

    buf[0] = '\0';
    list = json_object_get(status, "safekeepers");
    json_array_foreach(list, i, sk) {
        const char *why = pfs_json_string(sk, "why");

        if (strcmp(pfs_json_string(sk, "state"), "open") == 0 || len >= size)
            continue;
        len += (size_t)snprintf(buf + len, size - len, *why ? "%s%s (%s)" : "%s%s%s",
                                len ? ", " : "", pfs_json_string(sk, "address"), why);
    }
    json_decref(status);
}

static uint64_t run(void *arg)
{
    struct pfs_quorum_wait *w = arg;
    char missing[sizeof(w->missing)];

    if (pfs_mono_ns() >= w->limit_ns) {
        pfs_log_warn("mount", "timed out: no longer waiting for a quorum; what wasn't "
                              "acknowledged is dropped");
        pfs_quorum_stop(w->quorum);
        return PFS_NEVER;
    }
    if (!w->tell)
        return w->limit_ns;
    name_missing(w->quorum, missing, sizeof(missing));
    if (strcmp(missing, w->missing) != 0)
        w->tell("waiting for a quorum of the safekeepers; missing: %s",
                *missing ? missing : "none, still asking them");
    if (*missing && *w->advice.s) {
        w->tell("%s", w->advice.s);
        *w->advice.s = '\0';
    }
    strcpy(w->missing, missing);
    return pfs_min64(w->limit_ns, pfs_mono_ns() + POLL_NS);
}

int pfs_quorum_wait_start(struct pfs_quorum_wait *w, struct pfs_quorum *quorum, pfs_tell_fn *tell,
                          const char *advice, unsigned limit_ms)
{
    const struct pfs_task_config config = {.lane = PFS_LANE_VOLUME, .run = run, .arg = w};
    const uint64_t now_ns = pfs_mono_ns();

    *w = (struct pfs_quorum_wait){.quorum = quorum, .tell = tell, .missing = "?"};
    w->advice = pfs_path("%s", advice);
    w->limit_ns = limit_ms ? now_ns + (uint64_t)limit_ms * 1000000 : PFS_NEVER;
    return pfs_task_start(&w->task, &config, pfs_min64(w->limit_ns, now_ns + TELL_AFTER_NS));
}

void pfs_quorum_wait_stop(struct pfs_quorum_wait *w)
{
    pfs_task_stop(&w->task);
}
