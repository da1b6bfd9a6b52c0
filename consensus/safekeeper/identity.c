#include "consensus/safekeeper/identity.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/checksum.h"
#include "base/replace_file.h"

#define NAME     "identity"
#define FORMAT   "pagefs safekeeper"
#define FILE_MAX 4096

static int parse(char *text, size_t len, struct pfs_peer_id *out)
{
    char sum[17];
    const char *format, *incarnation;
    json_int_t version, id;
    json_t *doc;
    int err = 0;

    if (len < 19 || text[16] != ' ')
        return pfs_fail(PFS_ECORRUPT, NAME ": damaged");
    snprintf(sum, sizeof(sum), "%016" PRIx64, pfs_checksum(text + 17, len - 17));
    if (memcmp(sum, text, 16) != 0)
        return pfs_fail(PFS_ECORRUPT, NAME ": checksum mismatch");
    doc = json_loadb(text + 17, len - 17, 0, NULL);
    if (!doc ||
        json_unpack(doc, "{s:s, s:I, s:I, s:s}", "format", &format, "version", &version, "id", &id,
                    "incarnation", &incarnation) ||
        strcmp(format, FORMAT) != 0)
        err = pfs_fail(PFS_ECORRUPT, NAME ": malformed");
    else if (version != 1)
        err = pfs_fail(PFS_EVERSION, NAME ": version %lld, but this program knows 1",
                       (long long)version);
    else
        *out = (struct pfs_peer_id){(uint64_t)id, strtoull(incarnation, NULL, 16)};
    if (!err && (out->id == 0 || out->incarnation == 0))
        err = pfs_fail(PFS_ECORRUPT, NAME ": malformed");
    json_decref(doc);
    return err;
}

static int name_found(void *ctx, const char *name)
{
    (void)ctx;
    return strcmp(name, "lock") == 0 || strcmp(name, "lost+found") == 0 ||
                   strncmp(name, NAME, strlen(NAME)) == 0
               ? 0
               : 1;
}

static int make(struct pfs_io *io, uint64_t id, struct pfs_peer_id *out)
{
    char body[256], text[300];
    int len, err = io->ops->list(io, ".", name_found, NULL);

    if (err > 0)
        return pfs_fail(PFS_ENOTEMPTY, "the data directory is not empty, but its file '" NAME
                                       "' is missing. Start with an empty directory, and put this "
                                       "safekeeper back with `pagefs safekeeper replace`");
    if (err)
        return err;
    if (id == 0)
        return pfs_fail(PFS_EINVAL, "the data directory is empty: give this safekeeper a number "
                                    "with --id");
    out->id = id;
    do {
        if (getrandom(&out->incarnation, sizeof(out->incarnation), 0) != sizeof(out->incarnation))
            return pfs_fail(PFS_EIO, "can't get random numbers");
    } while (out->incarnation == 0);
    len = snprintf(body, sizeof(body),
                   "{\"format\": \"" FORMAT "\", \"version\": 1, \"id\": %" PRIu64
                   ", \"incarnation\": \"%016" PRIx64 "\"}\n",
                   out->id, out->incarnation);
    len = snprintf(text, sizeof(text), "%016" PRIx64 " %s", pfs_checksum(body, (size_t)len), body);
    return pfs_io_replace_file(io, ".", NAME, text, (size_t)len);
}

int pfs_identity_open(struct pfs_io *io, uint64_t id, struct pfs_peer_id *out)
{
    void *text;
    size_t len;
    int err = pfs_io_read_file(io, NAME, FILE_MAX, &text, &len);

    if (err == PFS_ENOENT)
        return make(io, id, out);
    if (err)
        return err;
    err = parse(text, len, out);
    free(text);
    if (!err && id != 0 && id != out->id)
        err = pfs_fail(PFS_EINVAL,
                       "the data directory belongs to safekeeper %" PRIu64 ", not %" PRIu64,
                       out->id, id);
    return err;
}
