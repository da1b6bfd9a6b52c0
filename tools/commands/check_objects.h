/* pagefs check --objects, and checks of all volumes below a prefix. */
#ifndef PFS_TOOLS_COMMANDS_CHECK_OBJECTS_H
#define PFS_TOOLS_COMMANDS_CHECK_OBJECTS_H

#include <jansson.h>
#include <stdbool.h>

#define CMD_OBJECTS_DAMAGED 4 /* an exit code: objects are missing or damaged */

/* volume is its local directory. Returns an exit code of fsck(8).
 * volume may also be a store, with its options. The report goes to *doc; NULL: it is printed. */
int cmd_check_objects(char **argv, const char *volume, const char *options, bool repair,
                      json_t **doc);

/* The same for `clone --verify`: with all generations, and with advice on standard error. */
int cmd_verify_backup(char **argv, const char *url, const char *options, json_t **doc);

/* Call such a function for a volume, or for each one if it is a prefix, and print the JSON. */
typedef int cmd_check_fn(void *ctx, const char *volume, json_t **doc);
int cmd_check_each(char **argv, const char *volume, const char *options, bool json,
                   cmd_check_fn *check, void *ctx);

#endif
