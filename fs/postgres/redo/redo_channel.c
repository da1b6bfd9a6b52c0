#include "fs/postgres/redo/redo_channel.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/log.h"

#define TEXT_MAX 900
#define WARN_S   60

struct message_head {
    int32_t type;
    uint32_t len_bytes;
};

bool pfs_redo_make_cancelable(int fd)
{
    const struct timeval second = {.tv_sec = 1};

    return setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &second, sizeof(second)) == 0 &&
           setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &second, sizeof(second)) == 0;
}

static int note_silence(unsigned seconds)
{
    if (seconds == WARN_S)
        pfs_log_warn("redo", "a copy has waited for a minute for its process pagefs-redo. If that "
                             "is stuck, kill it and start the copy again, which loses nothing");
    return pfs_canceled();
}

static int transfer(int fd, bool sends, void *bytes, size_t len)
{
    unsigned silent_s = 0;

    for (char *at = bytes; len > 0;) {
        const ssize_t n = sends ? send(fd, at, len, MSG_NOSIGNAL) : recv(fd, at, len, MSG_WAITALL);

        if (n < 0 && (errno == EINTR || errno == EAGAIN)) {
            const int err = errno == EAGAIN ? note_silence(++silent_s) : 0;

            if (err)
                return err;
            continue;
        }
        if (n <= 0)
            return pfs_fail(PFS_EIO, "the connection for lazy redo has ended");
        at += n;
        len -= (size_t)n;
    }
    return 0;
}

int pfs_redo_send(int fd, int type, const void *bytes, size_t len)
{
    struct message_head head = {type, (uint32_t)len};
    const int err = transfer(fd, true, &head, sizeof(head));

    return err ? err : transfer(fd, true, (void *)(uintptr_t)bytes, len);
}

int pfs_redo_send_error(int fd, int err)
{
    return pfs_redo_send(fd, err, pfs_err_message(), strlen(pfs_err_message()));
}

int pfs_redo_receive(int fd, struct pfs_buf *out)
{
    struct message_head head = {0};
    int err = transfer(fd, false, &head, sizeof(head));

    out->len = 0;
    if (!err)
        err = pfs_buf_reserve(out, (size_t)head.len_bytes + 1);
    if (err || (err = transfer(fd, false, out->data, head.len_bytes)))
        return err;
    out->len = head.len_bytes;
    if (head.type >= 0)
        return head.type;
    return pfs_fail(head.type == PFS_ENOTSUP ? PFS_ENOTSUP : PFS_EIO, "%.*s",
                    (int)pfs_min64(out->len, TEXT_MAX), (const char *)out->data);
}

int pfs_redo_introduce(int fd, pid_t server, uint64_t *program)
{
    struct pfs_buf answer;
    int err = pfs_redo_send(fd, PFS_REDO_SERVER, &server, sizeof(server));

    pfs_buf_init(&answer, PFS_REDO_MESSAGE_MAX);
    if (!err)
        err = pfs_redo_receive(fd, &answer);
    *program = err >= 0 && answer.len == sizeof(*program) ? pfs_get64(answer.data) : 0;
    pfs_buf_release(&answer);
    return err < 0 ? err : 0;
}
