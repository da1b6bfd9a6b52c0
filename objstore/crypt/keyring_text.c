/* The text format of a key ring, which can be read, copied and printed on paper:
 *
 *   pagefs-keyring 1 KEY_ID\n
 *   passphrase LOG2_N R P SALT WRAPPED\n      one of the two per slot, 1 to 8 in all
 *   keyfile SALT WRAPPED\n
 *   checksum XXH3-64 of all bytes before this line\n
 *
 * Bytes are in lower-case hexadecimal, numbers in decimal: KEY_ID 8 bytes, SALT 16, WRAPPED 48, the
 * checksum 16 digits. Every version ends with the checksum line, which is checked first, to
 * distinguish damage from a newer version. The decoder encodes its result again and compares the
 * texts. So each ring has exactly one valid text, and the decoder needn't check every blank. */
#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "objstore/crypt/volume_key.h"

#define MAGIC          "pagefs-keyring"
#define VERSION        1
#define CHECKSUM_BYTES (sizeof("checksum 0123456789abcdef\n") - 1)
#define LINE_MAX_BYTES 200

/* --- encoding --------------------------------------------------------------------------------- */

struct writer {
    char *text;
    size_t len;
};

static void add(struct writer *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

static void add(struct writer *w, const char *fmt, ...)
{
    va_list args;

    va_start(args, fmt);
    w->len += (size_t)vsnprintf(w->text + w->len, PFS_KEYRING_TEXT_MAX - w->len, fmt, args);
    va_end(args);
    assert(w->len < PFS_KEYRING_TEXT_MAX); /* 8 slots are at most 8 * LINE_MAX_BYTES */
}

static void add_hex(struct writer *w, const unsigned char *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++)
        add(w, "%02x", bytes[i]);
}

void pfs_keyring_encode(const struct pfs_keyring *ring, char text[PFS_KEYRING_TEXT_MAX],
                        size_t *len_out)
{
    struct writer w = {.text = text};

    assert(ring->n > 0 && ring->n <= PFS_KEY_SLOTS_MAX);
    add(&w, MAGIC " %d ", VERSION);
    add_hex(&w, ring->key_id, sizeof(ring->key_id));
    for (unsigned i = 0; i < ring->n; i++) {
        const struct pfs_key_slot *slot = &ring->slots[i];

        if (slot->kind == PFS_SECRET_PASSPHRASE)
            add(&w, "\npassphrase %u %u %u ", slot->cost.log2_n, slot->cost.r, slot->cost.p);
        else
            add(&w, "\nkeyfile ");
        add_hex(&w, slot->salt, sizeof(slot->salt));
        add(&w, " ");
        add_hex(&w, slot->wrapped, sizeof(slot->wrapped));
    }
    add(&w, "\n");
    add(&w, "checksum %016" PRIx64 "\n", pfs_checksum(text, w.len));
    *len_out = w.len;
}

/* --- decoding --------------------------------------------------------------------------------- */

static int damaged(const char *what)
{
    return pfs_fail(PFS_ECORRUPT, "this isn't a key ring, or it is damaged: %s", what);
}

/* Upper case and blanks are detected when the result is encoded again. */
static int get_hex(const char *digits, unsigned char *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++, digits += 2)
        if (strspn(digits, "0123456789abcdef") < 2 || sscanf(digits, "%2hhx", &bytes[i]) != 1)
            return damaged("hexadecimal digits are missing");
    return *digits ? damaged("there are too many hexadecimal digits") : 0;
}

static int check_sum(const char *text, size_t len)
{
    char line[CHECKSUM_BYTES + 1];
    size_t before;

    if (len <= CHECKSUM_BYTES || len >= PFS_KEYRING_TEXT_MAX)
        return damaged("its length is impossible");
    before = len - CHECKSUM_BYTES;
    snprintf(line, sizeof(line), "checksum %016" PRIx64 "\n", pfs_checksum(text, before));
    return memcmp(text + before, line, CHECKSUM_BYTES) ? damaged("its checksum is wrong") : 0;
}

static int decode_first_line(const char *line, struct pfs_keyring *ring)
{
    char id[2 * PFS_VOLUME_KEY_ID_BYTES + 1];
    char digits[10] = "";
    unsigned long version;

    (void)sscanf(line, MAGIC " %9[0-9]", digits);
    version = strtoul(digits, NULL, 10);
    if (version == 0)
        return damaged("its first line is wrong");
    if (version > VERSION)
        return pfs_fail(PFS_EVERSION,
                        "the key ring has format %lu, which is newer than this program knows (%d); "
                        "use a newer pagefs",
                        version, VERSION);
    if (sscanf(line, MAGIC " %*u %16s", id) != 1)
        return damaged("its first line is wrong");
    return get_hex(id, ring->key_id, sizeof(ring->key_id));
}

static int decode_slot(const char *line, struct pfs_key_slot *slot)
{
    char salt[2 * sizeof(slot->salt) + 1], wrapped[2 * sizeof(slot->wrapped) + 1];
    struct pfs_kek_cost *cost = &slot->cost;
    int err;

    _Static_assert(sizeof(salt) == 33 && sizeof(wrapped) == 97, "widths below");
    memset(slot, 0, sizeof(*slot));
    if (sscanf(line, "passphrase %3u %3u %3u %32s %96s", &cost->log2_n, &cost->r, &cost->p, salt,
               wrapped) == 5) {
        slot->kind = PFS_SECRET_PASSPHRASE;
        if (pfs_kek_cost_check(cost))
            return pfs_context(PFS_ECORRUPT, "the key ring has an invalid slot");
    } else if (sscanf(line, "keyfile %32s %96s", salt, wrapped) == 2) {
        slot->kind = PFS_SECRET_KEY_FILE;
    } else {
        return damaged("one of its lines isn't a slot");
    }
    err = get_hex(salt, slot->salt, sizeof(slot->salt));
    return err ? err : get_hex(wrapped, slot->wrapped, sizeof(slot->wrapped));
}

/* Copy the next line of [*at, end) without its line end. Returns NULL if there is none, or it is
 * too long. */
static const char *next_line(const char **at, const char *end, char line[LINE_MAX_BYTES])
{
    const char *eol = memchr(*at, '\n', (size_t)(end - *at));
    const size_t len = eol ? (size_t)(eol - *at) : LINE_MAX_BYTES;

    if (len >= LINE_MAX_BYTES)
        return NULL;
    memcpy(line, *at, len);
    line[len] = '\0';
    *at = eol + 1;
    return line;
}

int pfs_keyring_decode(const void *text, size_t len, struct pfs_keyring *ring)
{
    char line[LINE_MAX_BYTES], again[PFS_KEYRING_TEXT_MAX];
    const char *at = text, *end;
    size_t again_len;
    int err = check_sum(text, len);

    if (err)
        return err;
    memset(ring, 0, sizeof(*ring));
    end = at + len - CHECKSUM_BYTES;
    err = next_line(&at, end, line) ? decode_first_line(line, ring)
                                    : damaged("its first line is wrong");
    while (!err && at < end) {
        if (ring->n == PFS_KEY_SLOTS_MAX)
            err = damaged("it has more than 8 slots");
        else if (!next_line(&at, end, line))
            err = damaged("one of its lines isn't a slot");
        else
            err = decode_slot(line, &ring->slots[ring->n++]);
    }
    if (!err && ring->n == 0)
        err = damaged("it has no slots");
    if (err)
        return err;
    pfs_keyring_encode(ring, again, &again_len);
    if (again_len != len || memcmp(again, text, len) != 0)
        err = damaged("it isn't in canonical form");
    return err;
}
