#include "base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <syslog.h>
#include <time.h>
#include <unistd.h>

#include "base/hide_secrets.h"
#include "base/log_file.h"
#include "base/log_volume.h"
#include "base/quote.h"
#include "base/user_dir.h"

static atomic_int max_level = PFS_LOG_INFO;
static atomic_bool use_syslog, add_time, bound_stderr;
static const char *program;
static char spare_file[PATH_MAX]; /* takes the lines while no syslog listens */
static _Thread_local char volume[64];
static char volume_of_all[sizeof(volume)];

static const char *const names[] = {"error", "warn", "info", "debug"};
static const int priorities[] = {LOG_ERR, LOG_WARNING, LOG_INFO, LOG_DEBUG};

void pfs_log_set_level(enum pfs_log_level level)
{
    atomic_store(&max_level, (int)level);
}

void pfs_log_about(const char *name)
{
    const size_t len = name ? strnlen(name, sizeof(volume) - 1) : 0;

    if (len > 0)
        memcpy(volume, name, len);
    volume[len] = '\0';
}

void pfs_log_all_about(const char *name)
{
    snprintf(volume_of_all, sizeof(volume_of_all), "%s", name);
}

void pfs_log_add_time(void)
{
    atomic_store(&add_time, true);
}

void pfs_log_bound_stderr(void)
{
    atomic_store(&bound_stderr, true);
}

void pfs_log_to_syslog(const char *ident)
{
    snprintf(spare_file, sizeof(spare_file), "%s",
             pfs_user_place("/var/log/pagefs.log", ".pagefs.log").s);
    program = ident;
    openlog(ident, LOG_PID, LOG_DAEMON);
    atomic_store(&use_syslog, true);
}

/* syslog() drops lines silently if not. */
static bool syslog_listens(void)
{
    const struct sockaddr_un to = {.sun_family = AF_UNIX, .sun_path = _PATH_LOG};
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool listens;

    if (fd < 0)
        return true; /* no file could be opened either */
    listens = connect(fd, (const struct sockaddr *)&to, sizeof(to)) == 0 || errno == EPROTOTYPE;
    close(fd);
    return listens;
}

const char *pfs_log_place(void)
{
    return !atomic_load(&use_syslog) ? "standard error" : syslog_listens() ? "syslog" : spare_file;
}

struct time_text {
    char s[32];
};

static struct time_text time_now(void)
{
    const time_t now = time(NULL);
    struct time_text text = {""};
    struct tm tm;

    if (gmtime_r(&now, &tm))
        strftime(text.s, sizeof(text.s), "%FT%TZ", &tm);
    return text;
}

/* The file is opened for each line, so it can be rotated at any time. */
static void log_to_spare_file(const char *level, const char *mod, const char *text)
{
    const int fd = open(spare_file, O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW | O_CLOEXEC, 0640);

    if (fd < 0)
        return;
    dprintf(fd, "%s %s[%d]: level=%s mod=%s msg=\"%s\"\n", time_now().s, program, (int)getpid(),
            level, mod, text);
    (void)pfs_log_file_trim(fd);
    close(fd);
}

/* Escape quotes and control characters in foreign text, which could end the field or the line
 * early. */
static void sanitize(const char *text, char *out, size_t size)
{
    pfs_quote(text, false, out, size);
    while ((out = strchr(out, '"')) != NULL)
        *out = '\'';
}

void pfs_log(enum pfs_log_level level, const char *mod, const char *fmt, ...)
{
    char raw[1200], text[1200], fields[128];
    va_list ap;

    if ((int)level > atomic_load(&max_level))
        return;
    va_start(ap, fmt);
    vsnprintf(raw, sizeof(raw), fmt, ap);
    va_end(ap);
    pfs_hide_secrets(raw);
    sanitize(raw, text, sizeof(text));
    if (*volume || *volume_of_all) {
        snprintf(fields, sizeof(fields), "%s volume=%s", mod, *volume ? volume : volume_of_all);
        mod = fields;
    }
    if (atomic_load(&bound_stderr))
        (void)pfs_log_file_trim(STDERR_FILENO);
    if (pfs_log_place() == spare_file)
        log_to_spare_file(names[level], mod, text);
    else if (atomic_load(&use_syslog))
        syslog(priorities[level], "level=%s mod=%s msg=\"%s\"", names[level], mod, text);
    else if (atomic_load(&add_time))
        fprintf(stderr, "level=%s mod=%s msg=\"%s\" time=%s\n", names[level], mod, text,
                time_now().s);
    else
        fprintf(stderr, "level=%s mod=%s msg=\"%s\"\n", names[level], mod, text);
}
