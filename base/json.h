/* Shorthands for reading and writing the fields of JSON objects (jansson). */
#ifndef PFS_BASE_JSON_H
#define PFS_BASE_JSON_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

/* A field's value. If the object is NULL, or the field is missing or has another type: "", 0 (for
 * negative numbers too) and false. The text is borrowed from the object. */
const char *pfs_json_string(const json_t *object, const char *field);
uint64_t pfs_json_uint(const json_t *object, const char *field);
bool pfs_json_bool(const json_t *object, const char *field);
/* The element of `array` whose field "name" equals `name`, or NULL. */
const json_t *pfs_json_named(const json_t *array, const char *name);

/* Set a field. The text is converted by pfs_json_text(); NULL becomes null. */
void pfs_json_set_text(json_t *object, const char *field, const char *text);
void pfs_json_set_uint(json_t *object, const char *field, uint64_t value);
void pfs_json_set_bool(json_t *object, const char *field, bool value);

/* Create a JSON string from `text`, which is escaped if it isn't valid UTF-8. Returns NULL only if
 * out of memory. Ownership: the caller owns the result. */
json_t *pfs_json_text(const char *text);
/* Create a JSON string in which control characters, backslashes and non-ASCII bytes are written as
 * \xHH. */
json_t *pfs_json_escaped(const char *text);

#endif
