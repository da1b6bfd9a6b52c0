#include "base/process.h"

#include <fcntl.h>
#include <openssl/crypto.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/start_dir.h"

static void do_nothing(int sig)
{
    (void)sig;
}

static void open_standard_streams(void)
{
    int fd;

    do { /* open() takes the lowest number that is free */
        fd = open("/dev/null", O_RDWR);
        if (fd < 0) /* a chroot without /dev: writing will fail, but harms no file */
            fd = open("/", O_RDONLY | O_DIRECTORY);
    } while (fd >= 0 && fd <= STDERR_FILENO);
    if (fd >= 0)
        close(fd);
}

void pfs_process_begin(void)
{
    /* An empty handler, not SIG_IGN: exec resets a handler to the default action, while Postgres,
     * psql and whatever they start would inherit SIG_IGN. */
    const struct sigaction broken_pipe = {.sa_handler = do_nothing, .sa_flags = SA_RESTART};

    open_standard_streams();
    pfs_start_dir_note();
    setenv("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", 0);
    sigaction(SIGPIPE, &broken_pipe, NULL);
    signal(SIGCHLD, SIG_DFL); /* if it is ignored, the exit codes of children are lost */
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
}

void pfs_process_raise_file_limit(void)
{
    struct rlimit files;

    if (getrlimit(RLIMIT_NOFILE, &files) != 0)
        return;
    files.rlim_cur = files.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &files);
}

void pfs_process_notify(const char *text)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    int fd;

    if (!path || strlen(path) >= sizeof(to.sun_path))
        return;
    memcpy(to.sun_path, path, strlen(path));
    if (to.sun_path[0] == '@')
        to.sun_path[0] = '\0';
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    (void)!sendto(fd, text, strlen(text), MSG_NOSIGNAL, (struct sockaddr *)&to,
                  (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path)));
    close(fd);
}
