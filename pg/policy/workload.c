#include "pg/policy/workload.h"

#include <inttypes.h>
#include <string.h>

#include "base/cpu_limit.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "pg/config/config_values.h"
#include "pg/policy/buffer_limits.h"
#include "pg/policy/tuning_rules.h"

#define ENOUGH_PERCENT 90 /* of the advised buffers: a user who sets them by hand will round */

static const struct pfs_pg_workload workloads[] = {
    {.name = "transactions",
     .buffers_percent = 43,
     .wal_sync_method = "open_datasync",
     .sync_reason = "a commit is one request to the mount instead of two",
     .is_direct = true,
     .direct_reason = "the kernel doesn't cache each page twice",
     .price =
         "With these settings, repeated scans of more than shared_buffers take several times "
         "as long.\n`--workload scans` takes that back. Restart the server right after --apply."},
    {.name = "scans",
     .buffers_percent = 25,
     .wal_sync_method = "fdatasync",
     .sync_reason = "a load doesn't wait for each write of WAL",
     .direct_reason = "the kernel reads tables ahead, and caches them",
     .price = ""},
};

const struct pfs_pg_workload *pfs_pg_workload_named(const char *name)
{
    for (size_t i = 0; i < sizeof(workloads) / sizeof(*workloads); i++)
        if (strcmp(workloads[i].name, name) == 0)
            return &workloads[i];
    return NULL;
}

struct advice {
    const char *name, *value, *source;
    const char *wanted, *reason, *obstacle;
};

static void add(struct pfs_pg_tune *t, const struct advice *a)
{
    const bool is_good = strcmp(a->value, a->wanted) == 0;
    json_t *one = json_object();

    pfs_json_set_text(one, "state", is_good ? "good" : "slow");
    pfs_json_set_text(one, "reason", a->reason);
    pfs_json_set_text(one, "name", a->name);
    pfs_json_set_text(one, "value", a->value);
    pfs_json_set_text(one, "source", a->source);
    if (!is_good) {
        pfs_json_set_text(one, "advised", a->wanted);
        pfs_json_set_text(one, "obstacle", a->obstacle);
        pfs_json_set_bool(one, "needs_restart", strcmp(a->source, PFS_PG_VOLUME_SOURCE) != 0);
    }
    json_array_append_new(t->settings, one);
}

static struct advice look_up(const struct pfs_pg_tune *t, const char *name, const char *built_in)
{
    const char *source = pfs_pg_value_source(t->values, name);

    return (struct advice){.name = name,
                           .value = pfs_pg_value(t->values, name, built_in),
                           .source = source,
                           .obstacle = pfs_pg_tuning_obstacle(&t->cluster, t->values, source)};
}

/* A unit or a container may give the same command line at each start. */
static bool last_start_had_less(const struct pfs_pg_tune *t, uint64_t bytes)
{
    json_t *line = pfs_pg_values_of_last_start(&t->cluster);
    const char *value = pfs_pg_value(line, "shared_buffers", NULL);
    const bool had_less = value && pfs_pg_buffers_bytes(value) < bytes;

    json_decref(line);
    return had_less;
}

/* Returns why the server may not have enough of them for direct_io; or "". */
static const char *advise_buffers(const struct pfs_pg_workload *w, uint64_t memory_bytes,
                                  struct pfs_pg_tune *t)
{
    struct advice a = look_up(t, "shared_buffers", "128MB");
    const uint64_t found_bytes = pfs_pg_buffers_bytes(a.value);
    const uint64_t wanted_mib = (memory_bytes >> 20) * w->buffers_percent / 100;
    const uint64_t wanted_bytes = wanted_mib << 20;
    const uint64_t enough_bytes = wanted_bytes / 100 * ENOUGH_PERCENT;
    const struct pfs_path size = pfs_path("%" PRIu64 "MB", wanted_mib);
    const struct pfs_path reason =
        pfs_path("%u %% of %s (see --memory)", w->buffers_percent, pfs_bytes(memory_bytes).s);

    a.wanted = found_bytes == wanted_bytes ? a.value : size.s;
    a.reason = reason.s;
    if (!*a.obstacle)
        a.obstacle = pfs_pg_buffers_obstacle(t, found_bytes, wanted_bytes);
    add(t, &a);
    if (*a.obstacle && found_bytes < enough_bytes)
        return "it is slower without those shared_buffers: set them, and run this again";
    if (!t->server.pid && last_start_had_less(t, enough_bytes))
        return "the server last had fewer shared_buffers on its command line: start it without "
               "those, and run this again";
    return "";
}

static int advise_direct_io(const struct pfs_pg_workload *w, const char *lack_of_buffers,
                            struct pfs_pg_tune *t)
{
    struct advice a = {.name = "direct_io",
                       .source = PFS_PG_VOLUME_SOURCE,
                       .wanted = w->is_direct ? "yes" : "no",
                       .reason = w->direct_reason,
                       .obstacle = ""};
    json_t *settings;
    const int err = pfs_client_ask_new(t->volume, json_pack("{s:s}", "op", "settings"), &settings);

    if (err)
        return err;
    a.value = pfs_json_bool(settings, a.name) ? "yes" : "no";
    if (w->is_direct &&
        strcasecmp(pfs_pg_value(t->values, "dynamic_shared_memory_type", ""), "mmap") == 0)
        a.obstacle = "dynamic_shared_memory_type=mmap needs the kernel's cache";
    else if (w->is_direct)
        a.obstacle = lack_of_buffers;
    add(t, &a);
    json_decref(settings);
    return 0;
}

int pfs_pg_workload_advise(const struct pfs_pg_workload *w, uint64_t memory_bytes,
                           struct pfs_pg_tune *t)
{
    const uint64_t limit_bytes = pfs_memory_limit_of(t->server.pid);
    struct advice sync = look_up(t, "wal_sync_method", "fdatasync");
    const char *lack_of_buffers;

    if (!memory_bytes && !t->server.pid) /* its unit or container may have a limit */
        return pfs_fail(PFS_EINVAL, "no server runs here, so it isn't known how much memory it may "
                                    "use: start it, or give --memory");
    if (memory_bytes > limit_bytes)
        return pfs_fail(PFS_EINVAL, "--memory is more than the %s that the server may use",
                        pfs_bytes(limit_bytes).s);
    lack_of_buffers = advise_buffers(w, memory_bytes ? memory_bytes : limit_bytes, t);
    sync.wanted = w->wal_sync_method;
    sync.reason = w->sync_reason;
    add(t, &sync);
    return advise_direct_io(w, lack_of_buffers, t);
}
