/* Finds and changes full_page_writes in the text of a cluster's settings. With that setting,
 * Postgres puts images of pages into its WAL, from which recovery repairs torn pages. These
 * functions do no I/O, so they don't follow includes. Threads: any. */
#ifndef PFS_FS_POSTGRES_PAGE_IMAGE_SETTING_H
#define PFS_FS_POSTGRES_PAGE_IMAGE_SETTING_H

#include <stdbool.h>
#include <stddef.h>

/* The value that counts in a text, which is the last one. */
struct pfs_image_setting {
    size_t at, len; /* in bytes, with its quotes; len is 0 if the text doesn't have the setting */
    bool is_off;
};

/* Search a configuration file, or the command line in postmaster.opts. */
struct pfs_image_setting pfs_image_setting_in_file(const char *text);
struct pfs_image_setting pfs_image_setting_in_command(const char *text);

/* Overwrite a value that was found in a configuration file with "on". The text keeps its length. */
void pfs_image_setting_turn_on(char *text, const struct pfs_image_setting *value);

#endif
