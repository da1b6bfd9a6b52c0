/* pagefs check --objects, and checks of all volumes below a prefix. */
#ifndef PFS_TOOLS_COMMANDS_CHECK_OBJECTS_H
#define PFS_TOOLS_COMMANDS_CHECK_OBJECTS_H

#include <jansson.h>
#include <stdbool.h>

#define CMD_OBJECTS_DAMAGED 4 /* an exit code: objects are missing or damaged */

/* Check a volume's objects in object storage. volume: the volume's local directory, or a store, to
 * which `options` apply. The report goes to *doc, or is printed if `doc` is NULL. Returns an exit
 * code of fsck(8). */
int cmd_check_objects(char **argv, const char *volume, const char *options, bool repair,
                      json_t **doc);

/* Like cmd_check_objects(), for `backup verify`: also checks all of the backup's generations (its
 * saved earlier states), and prints advice on standard error. */
int cmd_verify_backup(char **argv, const char *url, const char *options, json_t **doc);

/* Call `check` for a volume or, if `volume` is a prefix, for each volume below it, and print the
 * JSON. */
typedef int cmd_check_fn(void *ctx, const char *volume, json_t **doc);
int cmd_check_each(char **argv, const char *volume, const char *options, bool json,
                   cmd_check_fn *check, void *ctx);

#endif
