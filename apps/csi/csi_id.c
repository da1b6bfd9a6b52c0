#include "apps/csi/csi_id.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/checksum.h"
#include "fs/client/client.h"
#include "fs/registry/registry.h"

#define MAIN          "main"
#define ALPHANUMERIC  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define RANDOM_DIGITS 8
#define HASH_DIGITS   16

_Static_assert(CSI_VOLUME_MAX == PFS_VOLUME_NAME_MAX && CSI_REF_MAX == PFS_REF_NAME_MAX, "names");
_Static_assert(CSI_KEY_MAX + 1 + RANDOM_DIGITS == CSI_VOLUME_MAX, "CSI allows ids of 128 bytes");

int csi_id_parse(const char *text, struct csi_id *out)
{
    const size_t len = strcspn(text, "/@");

    *out = (struct csi_id){.is_snapshot = text[len] == '@'};
    if (len <= CSI_VOLUME_MAX && text[len] && pfs_ref_name_check(text + len + 1) == 0) {
        memcpy(out->volume, text, len);
        strcpy(out->name, text + len + 1);
        strcpy(out->text, text);
        if (pfs_volume_name_check(out->volume) == 0)
            return 0;
    }
    *out = (struct csi_id){0};
    return pfs_fail(PFS_ENOENT, "there is no '%.200s': an id is VOLUME/BRANCH or VOLUME@SNAPSHOT",
                    text);
}

/* A name that isn't its own key gets a checksum, behind the only '_' that a key can have. */
struct csi_key csi_key_of_name(const char *name)
{
    const size_t len = strlen(name);
    struct csi_key key = {0};
    size_t at = 0;

    if (len <= CSI_KEY_MAX && strspn(name, ALPHANUMERIC) &&
        strspn(name, ALPHANUMERIC "-.") == len) {
        strcpy(key.s, name);
        return key;
    }
    for (const char *c = name; *c && at < CSI_KEY_MAX - 1 - HASH_DIGITS; c++)
        if (strchr(ALPHANUMERIC, *c) || (at > 0 && *c == '-'))
            key.s[at++] = *c;
    if (at == 0)
        key.s[at++] = 'x';
    snprintf(key.s + at, sizeof(key.s) - at, "_%016" PRIx64, pfs_checksum(name, len));
    return key;
}

bool csi_id_is_main(const struct csi_id *id)
{
    return !id->is_snapshot && strcmp(id->name, MAIN) == 0;
}

bool csi_key_of_id(const struct csi_id *id, struct csi_key *out)
{
    const char *made = csi_id_is_main(id) ? id->volume : id->name, *dot = strrchr(made, '.');

    *out = (struct csi_key){0};
    if (!dot || dot == made || dot - made > CSI_KEY_MAX || strlen(dot + 1) != RANDOM_DIGITS ||
        strspn(dot + 1, "0123456789abcdef") != RANDOM_DIGITS)
        return false;
    memcpy(out->s, made, (size_t)(dot - made));
    return true;
}

void csi_id_make(const struct csi_key *key, const char *volume, bool is_snapshot,
                 struct csi_id *out)
{
    char made[CSI_VOLUME_MAX + 1], text[sizeof(out->text)];
    int err;

    snprintf(made, sizeof(made), "%s.%08" PRIx32, key->s, (uint32_t)pfs_random_id());
    snprintf(text, sizeof(text), "%s%c%s", volume ? volume : made, is_snapshot ? '@' : '/',
             volume ? made : MAIN);
    err = csi_id_parse(text, out);
    assert(!err);
}
