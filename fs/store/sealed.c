#include "fs/store/sealed.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "base/replace_file.h"

/* The document as text on the heap, or NULL. json_dumps() can't be used, because when memory is
 * short it leaves out keys and reports success. */
static char *dump(const json_t *doc)
{
    const size_t flags = JSON_INDENT(1) | JSON_SORT_KEYS;
    const size_t len = json_dumpb(doc, NULL, 0, flags);
    char *text = len ? malloc(len + 1) : NULL;

    if (!text || json_dumpb(doc, text, len, flags) != len) {
        free(text);
        return NULL;
    }
    text[len] = '\0';
    return text;
}

int pfs_sealed_text(const char *name, const char *magic, unsigned version, const json_t *doc,
                    char **text_out, size_t *len_out)
{
    char *body = dump(doc);
    const int err = body ? pfs_sealed_wrap(name, magic, version, body, text_out, len_out)
                         : pfs_fail(PFS_ENOMEM, "%s: cannot encode", name);

    free(body);
    return err;
}

int pfs_sealed_wrap(const char *name, const char *magic, unsigned version, const char *body,
                    char **text_out, size_t *len_out)
{
    char *text = NULL, *start, digits[17];
    int len;

    len = asprintf(&text, "%s %u %zu %016" PRIx64 "\n%s\n", magic, version, strlen(body) + 1,
                   UINT64_C(0), body);
    if (len < 0)
        return pfs_fail(PFS_ENOMEM, "%s: out of memory", name);
    if ((size_t)len > PFS_SEALED_MAX) {
        free(text);
        return pfs_fail(PFS_ENOSPC, "%s: it would have %d bytes, but at most %zu can be read", name,
                        len, PFS_SEALED_MAX);
    }
    start = strchr(text, '\n') + 1;
    snprintf(digits, sizeof(digits), "%016" PRIx64, pfs_checksum(start, strlen(start)));
    memcpy(start - 17, digits, 16);
    *text_out = text;
    *len_out = (size_t)len;
    return 0;
}

int pfs_sealed_write(struct pfs_io *io, const char *dir, const char *name, const char *magic,
                     unsigned version, const json_t *doc)
{
    size_t len;
    char *text;
    int err = pfs_sealed_text(name, magic, version, doc, &text, &len);

    if (err)
        return err;
    err = pfs_io_replace_file(io, dir, name, text, len);
    free(text);
    return err;
}

/* Check the first line. *body_out points behind it. The text needn't end with a 0 byte: numbers are
 * parsed from a copy of the line, which does. */
static int check_seal(const char *name, const char *text, size_t len, const char *magic,
                      unsigned version, const char **body_out, size_t *body_len_out)
{
    char first[256], expected[256];
    const char *eol = memchr(text, '\n', len < sizeof(first) ? len : sizeof(first));
    size_t body_len, magic_len = strlen(magic);
    uint64_t checksum;
    unsigned found;

    if (!eol || strncmp(text, magic, magic_len) != 0 || text[magic_len] != ' ')
        return pfs_fail(PFS_ECORRUPT, "%s: not a %s file (damaged at offset 0)", name, magic);
    snprintf(first, sizeof(first), "%.*s", (int)(eol - text), text);
    if (sscanf(first + magic_len, " %u", &found) != 1 || found == 0)
        return pfs_fail(PFS_ECORRUPT, "%s: damaged at offset %zu", name, magic_len);
    if (found > version)
        return pfs_fail(PFS_EVERSION,
                        "%s: format %u is newer than this program knows (%u); use a newer pagefs",
                        name, found, version);
    if (sscanf(first + magic_len, " %u %zu %16" SCNx64, &found, &body_len, &checksum) != 3)
        return pfs_fail(PFS_ECORRUPT, "%s: damaged at offset %zu", name, magic_len);
    snprintf(expected, sizeof(expected), "%s %u %zu %016" PRIx64, magic, found, body_len, checksum);
    /* Compare the whole line, because numbers can be written in more than one way. */
    if ((size_t)(eol - text) != strlen(expected) || memcmp(text, expected, strlen(expected)) != 0)
        return pfs_fail(PFS_ECORRUPT, "%s: its first line is damaged", name);
    *body_out = eol + 1;
    *body_len_out = len - (size_t)(eol + 1 - text);
    if (*body_len_out != body_len)
        return pfs_fail(PFS_ECORRUPT, "%s: %zu bytes follow its first line, which says %zu", name,
                        *body_len_out, body_len);
    if (pfs_checksum(*body_out, body_len) != checksum)
        return pfs_fail(PFS_ECORRUPT, "%s: checksum mismatch", name);
    return 0;
}

int pfs_sealed_parse(const char *name, const void *text, size_t len, const char *magic,
                     unsigned version, json_t **doc_out)
{
    json_error_t json_err;
    const char *body = NULL;
    size_t body_len = 0;
    int err = check_seal(name, text, len, magic, version, &body, &body_len);

    if (err)
        return err;
    *doc_out = json_loadb(body, body_len, JSON_REJECT_DUPLICATES, &json_err);
    return *doc_out
               ? 0
               : pfs_fail(PFS_ECORRUPT, "%s: %s (line %d)", name, json_err.text, json_err.line);
}

int pfs_sealed_read(struct pfs_io *io, const char *name, const char *magic, unsigned version,
                    json_t **doc_out)
{
    size_t len;
    void *text;
    int err = pfs_io_read_file(io, name, PFS_SEALED_MAX, &text, &len);

    if (err)
        return err;
    err = pfs_sealed_parse(name, text, len, magic, version, doc_out);
    free(text);
    return err;
}

json_t *pfs_json_hex64(uint64_t value)
{
    char digits[17];

    snprintf(digits, sizeof(digits), "%016" PRIx64, value);
    return json_string(digits);
}

int pfs_json_get_hex64(const json_t *doc, const char *key, uint64_t *out)
{
    const char *text = json_string_value(json_object_get(doc, key));
    char *end;

    if (text && strlen(text) == 16) {
        *out = strtoull(text, &end, 16);
        if (*end == '\0')
            return 0;
    }
    return pfs_fail(PFS_ECORRUPT, "'%s' is missing or not 16 hexadecimal digits", key);
}

int pfs_json_get_uint(const json_t *doc, const char *key, uint64_t *out)
{
    const json_t *value = json_object_get(doc, key);

    if (!json_is_integer(value) || json_integer_value(value) < 0)
        return pfs_fail(PFS_ECORRUPT, "'%s' is missing or not a number", key);
    *out = (uint64_t)json_integer_value(value);
    return 0;
}
