/* Paths and other short texts that are put together and passed by value. */
#ifndef PFS_BASE_PATH_H
#define PFS_BASE_PATH_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

/* A path or short string, returned by value. A result that doesn't fit becomes a special error
 * string, which propagates like a NaN into every string built from it. The error string is too long
 * to be a file name. pagefs also rejects it in a program's arguments, in SQL, in settings, and in
 * the content of a cluster's files. */
struct pfs_path {
    char s[PATH_MAX];
};
struct pfs_path pfs_path(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/* Check that `text` didn't overflow. Call this before any use that isn't listed above. Errors:
 * PFS_ENAMETOOLONG the text contains the error value of a path that didn't fit. */
int pfs_path_check(const char *text) PFS_MUST_USE;

/* The birth time of a file or directory, in microseconds since 1970. No tool that copies files can
 * preserve it. Returns 0 if the file doesn't exist, or its filesystem doesn't report birth
 * times. */
uint64_t pfs_birth_time_us(const char *path);

/* Quote a word for a shell, if necessary. */
struct pfs_path pfs_shell_word(const char *word);

/* Put a backslash before each backslash and each occurrence of `special`. */
struct pfs_path pfs_escaped(const char *text, char special);

/* Whether the directory has something of this name. */
bool pfs_exists(const char *dir, const char *name);
/* Like pfs_exists(), for callers to which a false "no" would do harm: returns an error if it can't
 * determine whether the name exists. */
int pfs_check_exists(const char *dir, const char *name, bool *found) PFS_MUST_USE;

/* Find a program that was built or installed together with this one. */
bool pfs_program_find(const char *name, char *path, size_t size);

#endif
