#include "pg/policy/buffer_limits.h"

#include <stdlib.h>
#include <string.h>

#include "base/proc_files.h"
#include "pg/config/config_values.h"
#include "pg/policy/copy_settings.h"

#define STRICT_OVERCOMMIT 2

uint64_t pfs_pg_buffers_bytes(const char *value)
{
    static const struct {
        const char *name;
        double bytes;
    } units[] = {{"", 8192},     {"B", 1},       {"kB", 0x1p10},
                 {"MB", 0x1p20}, {"GB", 0x1p30}, {"TB", 0x1p40}};
    char *unit;
    const double number = strtod(value, &unit);

    unit += strspn(unit, " ");
    for (size_t i = 0; i < sizeof(units) / sizeof(*units); i++) {
        const double bytes = number * units[i].bytes;

        if (strcmp(unit, units[i].name) == 0 && bytes > 0 && bytes < 0x1p60)
            return (uint64_t)bytes;
    }
    return 0;
}

/* With "try", buffers that outgrow the reserved pages use none of them, and that memory is lost. */
static bool uses_huge_pages(const struct pfs_pg_tune *t)
{
    const char *value = pfs_pg_value(t->values, "huge_pages", "try");

    if (strcasecmp(value, "try") == 0)
        return pfs_proc_number("/proc/meminfo", "HugePages_Total:", 10, 0) > 0;
    return !pfs_pg_value_is_off(value);
}

/* Half of what a limit allows is left for the rest of the server, and for its sessions. */
const char *pfs_pg_buffers_obstacle(const struct pfs_pg_tune *t, uint64_t from_bytes,
                                    uint64_t to_bytes)
{
    const uint64_t address_bytes =
        pfs_proc_number(pfs_proc_path(t->server.pid, "limits").s, "Max address space", 10, 0);
    const bool is_strict =
        pfs_proc_number("/proc/sys/vm/overcommit_memory", "", 10, 0) == STRICT_OVERCOMMIT;
    const uint64_t held_bytes = t->server.pid ? from_bytes : 0;

    if (to_bytes <= from_bytes)
        return "";
    if (uses_huge_pages(t))
        return "it might not fit into the huge pages: reserve enough, and set it by hand";
    if (strcasecmp(pfs_pg_value(t->values, "shared_memory_type", ""), "sysv") == 0)
        return "with shared_memory_type=sysv, the server might not start: check kernel.shmmax and "
               "kernel.shmall, and set it by hand";
    if (address_bytes && to_bytes > address_bytes / 2)
        return "the server might not start within its ulimit -v: raise that, or give less --memory";
    if (is_strict && (to_bytes - held_bytes) / 1024 > pfs_pg_available_kb() / 2)
        return "with vm.overcommit_memory=2, too little would be left for sessions: raise "
               "vm.overcommit_ratio, or give less --memory";
    return "";
}
