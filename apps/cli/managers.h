/* The labels under which the apps start servers (pg/cluster/spec.h). Commands recognize each
 * other's servers by them, also across versions. */
#ifndef PFS_APPS_CLI_MANAGERS_H
#define PFS_APPS_CLI_MANAGERS_H

#define PFS_PG_BY_GATEWAY "gateway"
#define PFS_PG_BY_HA      "ha"
#define PFS_PG_BY_FOLLOW  "follow"

#endif
