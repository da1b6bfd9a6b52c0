/* Converts between a struct and a JSON object, using a table of the struct's members. Each member's
 * name is its JSON key. */
#ifndef PFS_BASE_JSON_FIELDS_H
#define PFS_BASE_JSON_FIELDS_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A member is a bool, a uint64_t, or an array of char that holds a text. */
struct pfs_json_field {
    const char *name; /* NULL ends the table */
    enum { PFS_JSON_BOOL, PFS_JSON_UINT, PFS_JSON_TEXT } kind;
    size_t offset, size;
};

/* clang-format off */
#define PFS_JSON_FIELD(type, member)                                                               \
    {#member,                                                                                      \
     _Generic(((type *)0)->member, bool: PFS_JSON_BOOL, uint64_t: PFS_JSON_UINT,                   \
              char *: PFS_JSON_TEXT),                                                              \
     offsetof(type, member), sizeof(((type *)0)->member)}
/* clang-format on */

/* Assign to a member that is an array of char. A text that doesn't fit is cut. */
#define PFS_SET_TEXT(member, text) pfs_set_text(member, sizeof(member), text)
void pfs_set_text(char *to, size_t size, const char *text);

/* Set all members in the table. Those that the object lacks become false, 0 or "". */
void pfs_json_fields_read(const struct pfs_json_field *fields, const json_t *object, void *out);
/* Create a JSON object from all members in the table; an empty string becomes null. Ownership: the
 * caller owns the result. */
json_t *pfs_json_fields_write(const struct pfs_json_field *fields, const void *in);

#endif
