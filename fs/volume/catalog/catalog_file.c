#include "fs/volume/catalog/catalog_file.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/failpoint.h"
#include "base/replace_file.h"
#include "fs/store/sealed.h"
#include "fs/volume/catalog/catalog_impl.h"

#define LINE_BEGIN PFS_REFS_MAGIC " 3 chain "
#define BEGIN_LEN  (sizeof(LINE_BEGIN) - 1)
#define LINE_LEN   (BEGIN_LEN + 16 + 1 + 16 + 1)
#define FILE_MAX   (LINE_LEN + PFS_SEALED_MAX)
/* So that even a short catalog, which only tests call large, is followed by a few changes. */
#define CAPACITY_MIN ((size_t)4 << 10)

/* --- chains ----------------------------------------------------------------------------------- */

bool pfs_catalog_is_large(const struct pfs_catalog *c)
{
    const char *text = secure_getenv(PFS_CATALOG_SMALL_VARIABLE);
    char *end = NULL;
    const unsigned long given = text && *text ? strtoul(text, &end, 10) : 0;

    return c->n_branches + c->n_snapshots > (end && !*end ? given : PFS_CATALOG_SMALL);
}

bool pfs_catalog_chain_goes_on(const struct pfs_catalog_chain *chain, const struct pfs_catalog *c)
{
    return chain->space_left > 0 && pfs_catalog_is_large(c);
}

void pfs_catalog_chain_add(struct pfs_catalog_chain *chain, const struct pfs_catalog *c,
                           const char *text, size_t len)
{
    chain->generation = c->generation;
    if (pfs_catalog_is_change(text, len)) {
        chain->len += len;
        chain->space_left -= len;
        return;
    }
    chain->len = len;
    chain->space_left =
        pfs_catalog_is_large(c) ? pfs_min64(pfs_max64(len, CAPACITY_MIN), PFS_SEALED_MAX - len) : 0;
}

/* --- writing ---------------------------------------------------------------------------------- */

static void first_line(char line[LINE_LEN + 1], uint64_t len)
{
    char digits[17];

    snprintf(digits, sizeof(digits), "%016" PRIx64, len);
    snprintf(line, LINE_LEN + 1, LINE_BEGIN "%s %016" PRIx64 "\n", digits,
             pfs_checksum(digits, 16));
}

static bool is_chain(const char *file, size_t len)
{
    return len >= LINE_LEN && memcmp(file, LINE_BEGIN, BEGIN_LEN) == 0;
}

int pfs_catalog_write_text(struct pfs_io *io, const char *text, size_t len)
{
    return pfs_io_replace_file(io, ".", PFS_REFS_NAME, text, len);
}

int pfs_catalog_write(struct pfs_io *io, const struct pfs_catalog *c)
{
    size_t len;
    char *text;
    int err = pfs_catalog_text(c, &text, &len);

    if (err)
        return err;
    err = pfs_catalog_write_text(io, text, len);
    free(text);
    return err;
}

static int begin_chain(struct pfs_io *io, const char *text, size_t len)
{
    char *all = malloc(LINE_LEN + len + 1);
    int err;

    if (!all)
        return pfs_fail(PFS_ENOMEM, "%s: out of memory", PFS_REFS_NAME);
    first_line(all, len);
    memcpy(all + LINE_LEN, text, len);
    err = pfs_catalog_write_text(io, all, LINE_LEN + len);
    free(all);
    return err;
}

static int write_durably(struct pfs_file *file, const char *data, size_t len, uint64_t off)
{
    const struct iovec iov = {.iov_base = (void *)(uintptr_t)data, .iov_len = len};
    const int err = file->ops->pwritev(file, &iov, 1, off);

    return err ? err : file->ops->sync(file);
}

static int append(struct pfs_io *io, size_t chain_len, const char *text, size_t len)
{
    char line[LINE_LEN + 1];
    struct pfs_file *file;
    int err = io->ops->open(io, PFS_REFS_NAME, PFS_IO_RDWR, &file);

    if (err)
        return err;
    first_line(line, chain_len + len);
    err = write_durably(file, text, len, LINE_LEN + chain_len);
    if (!err)
        err = PFS_FAILPOINT("refs-appended");
    if (!err)
        err = write_durably(file, line, LINE_LEN, 0);
    if (!err)
        err = PFS_FAILPOINT("refs-committed");
    io->ops->close(file);
    return err;
}

int pfs_catalog_store(struct pfs_io *io, const struct pfs_catalog_chain *chain,
                      const struct pfs_catalog *c, const char *text, size_t len)
{
    if (pfs_catalog_is_change(text, len))
        return append(io, chain->len, text, len);
    return pfs_catalog_is_large(c) ? begin_chain(io, text, len)
                                   : pfs_catalog_write_text(io, text, len);
}

/* The line is written again, because after a failed sync Linux shows bytes that it never writes. */
static int commit_again(struct pfs_io *io, const char *line)
{
    struct pfs_file *file;
    int err = io->ops->open(io, PFS_REFS_NAME, PFS_IO_RDWR, &file);

    if (err)
        return err;
    err = write_durably(file, line, LINE_LEN, 0);
    if (err == PFS_ENOSPC) /* a full disk that copies on write must not prevent a mount */
        err = file->ops->sync(file);
    io->ops->close(file);
    return err;
}

int pfs_catalog_sync(struct pfs_io *io)
{
    void *text;
    size_t len;
    int err = pfs_io_read_file(io, PFS_REFS_NAME, FILE_MAX, &text, &len);

    if (err)
        return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
    if (is_chain(text, len))
        err = commit_again(io, text);
    free(text);
    return err;
}

/* --- reading ---------------------------------------------------------------------------------- */

static int parse_file(const char *text, size_t len, struct pfs_catalog *c)
{
    char line[LINE_LEN + 1] = "";
    uint64_t chain_len;

    if (!is_chain(text, len))
        return pfs_catalog_parse(text, len, c);
    memcpy(line, text + BEGIN_LEN, 16);
    chain_len = strtoull(line, NULL, 16);
    first_line(line, chain_len);
    if (memcmp(line, text, LINE_LEN) != 0)
        chain_len = len - LINE_LEN;
    if (chain_len > len - LINE_LEN)
        return pfs_fail(PFS_ECORRUPT, "%s: %zu bytes follow its first line, which says %" PRIu64,
                        PFS_REFS_NAME, len - LINE_LEN, chain_len);
    return pfs_catalog_parse(text + LINE_LEN, chain_len, c);
}

int pfs_catalog_read(struct pfs_io *io, struct pfs_catalog *c)
{
    /* The volume's writer may append between our look at the file's size and the read. */
    for (size_t len, before = SIZE_MAX;; before = len) {
        void *text;
        int err = pfs_io_read_file(io, PFS_REFS_NAME, FILE_MAX, &text, &len);

        if (err)
            return err;
        err = parse_file(text, len, c);
        free(text);
        if (err != PFS_ECORRUPT || len == before)
            return err;
    }
}
