/* The lines of `pagefs status` that point to `pagefs pg tune`, or warn of an unknown version of
 * Postgres. */
#ifndef PFS_APPS_SERVERS_TUNING_HINT_H
#define PFS_APPS_SERVERS_TUNING_HINT_H

#include <jansson.h>

/* Print these hints for the volume with this status: if a cluster on its default branch could be
 * faster, and if that cluster or any running server has an unsafe setting. Waits two seconds at
 * most, whatever the mount and the servers do. Threads: the process must have no others. */
void cmd_tuning_hint(const json_t *status);

#endif
