#include "base/textfile.h"

#include <errno.h>
#include <fcntl.h>
#include <iconv.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/path.h"

#define PART 4096

/* Append the text as UTF-8. The caller has made room for it. */
static int convert(const char *encoding, const void *bytes, size_t len, struct pfs_buf *out)
{
    iconv_t converter = iconv_open("UTF-8", encoding);
    char *from = (char *)(uintptr_t)bytes, *to = (char *)out->data + out->len;
    size_t room = out->cap - out->len;

    if ((intptr_t)converter == -1)
        return pfs_fail(PFS_ENOTSUP, "this system can't convert %s: save it as UTF-8", encoding);
    const bool is_valid = iconv(converter, &from, &len, &to, &room) != (size_t)-1;

    iconv_close(converter);
    out->len = out->cap - room;
    return is_valid ? 0 : pfs_fail(PFS_EINVAL, "it is not text: it isn't valid %s", encoding);
}

const char *pfs_textfile_encoding(const void *bytes, size_t len)
{
    if (len < 2 || len % 2 != 0)
        return NULL;
    if (memcmp(bytes, "\xFF\xFE", 2) == 0)
        return "UTF-16LE";
    return memcmp(bytes, "\xFE\xFF", 2) == 0 ? "UTF-16BE" : NULL;
}

/* Remove the byte-order mark and the CRs from what was added after `start`. */
static void normalize(struct pfs_buf *text, size_t start)
{
    const bool marked = text->len - start >= 3 && !memcmp(text->data + start, "\xEF\xBB\xBF", 3);
    size_t to = start;

    for (size_t i = start + (marked ? 3 : 0); i < text->len; i++) {
        if (text->data[i] == '\r' && i + 1 < text->len && text->data[i + 1] == '\n')
            continue;
        text->data[to++] = text->data[i] == '\r' ? '\n' : text->data[i];
    }
    text->len = to;
}

int pfs_textfile_decode_as(const char *encoding, const void *bytes, size_t len, struct pfs_buf *out)
{
    const size_t start = out->len;
    /* Allocate once: growing would leave copies of a secret in freed memory. */
    int err = pfs_buf_reserve(out, len + len / 2 + 1);

    if (!err)
        err = encoding ? convert(encoding, bytes, len, out) : pfs_buf_add(out, bytes, len);
    if (err)
        return err;
    normalize(out, start);
    if (memchr(out->data + start, '\0', out->len - start))
        return pfs_fail(PFS_EINVAL, "it is not text: " PFS_TEXTFILE_HAS_NUL);
    return pfs_buf_add(out, "", 1);
}

int pfs_textfile_decode(const void *bytes, size_t len, struct pfs_buf *out)
{
    return pfs_textfile_decode_as(pfs_textfile_encoding(bytes, len), bytes, len, out);
}

static int read_bytes(int fd, struct pfs_buf *out)
{
    ssize_t n = 1;
    int err = 0;

    while (n > 0 && !err) {
        err = pfs_buf_reserve(out, PART);
        if (err)
            break;
        n = read(fd, out->data + out->len, PART);
        if (n > 0)
            out->len += (size_t)n;
        else if (n < 0 && errno == EINTR)
            n = 1;
        else if (n < 0)
            err = pfs_fail_errno(errno, "cannot read it");
    }
    return err;
}

/* dir may be NULL. */
static int read_file(const char *dir, const char *name, bool decodes, struct pfs_buf *out)
{
    const struct pfs_path path = dir ? pfs_path("%s/%s", dir, name) : pfs_path("%s", name);
    const int fd = dir ? pfs_beneath_open_in(dir, name, O_RDONLY)
                       : open(name, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    struct pfs_buf bytes;
    int err;

    if (fd < 0)
        return dir ? pfs_beneath_fail(errno, "%s", path.s) : pfs_fail_errno(errno, "%s", name);
    pfs_buf_init(&bytes, out->max);
    err = read_bytes(fd, decodes ? &bytes : out);
    close(fd);
    if (!err)
        err = decodes ? pfs_textfile_decode(bytes.data, bytes.len, out) : pfs_buf_add(out, "", 1);
    pfs_textfile_wipe(&bytes);
    return err ? pfs_context(err, "%s", path.s) : 0;
}

int pfs_textfile_read(const char *path, struct pfs_buf *out)
{
    return read_file(NULL, path, true, out);
}

int pfs_textfile_read_in(const char *dir, const char *name, struct pfs_buf *out)
{
    return read_file(dir, name, true, out);
}

int pfs_textfile_read_verbatim(const char *dir, const char *name, struct pfs_buf *out)
{
    return read_file(dir, name, false, out);
}

void pfs_textfile_wipe(struct pfs_buf *buf)
{
    if (buf->data)
        explicit_bzero(buf->data, buf->len);
    pfs_buf_release(buf);
}

/* Length of the blank at the start of text, or 0. Includes the no-break space, which comes with
 * text copied from web pages, and the byte-order marks left where files were joined. */
static size_t blank_at(const char *text)
{
    if (*text && strchr(" \t\r\n\v\f", *text))
        return 1;
    return strncmp(text, "\xC2\xA0", 2) == 0 ? 2 : strncmp(text, "\xEF\xBB\xBF", 3) == 0 ? 3 : 0;
}

char *pfs_textfile_trim(char *text)
{
    char *end;
    size_t len;

    while ((len = blank_at(text)) > 0)
        text += len;
    end = text;
    for (char *at = text; *at; at += len ? len : 1) {
        len = blank_at(at);
        if (!len)
            end = at + 1;
    }
    *end = '\0';
    return text;
}
