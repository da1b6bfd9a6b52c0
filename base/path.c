#include "base/path.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Not UTF-8, so that no JSON string can be made of it. */
#define TOO_LONG "(too long\xff)"

static struct pfs_path too_long(void)
{
    struct pfs_path path;

    snprintf(path.s, sizeof(path.s), "%-*s", PATH_MAX - 1, TOO_LONG);
    return path;
}

int pfs_path_check(const char *text)
{
    if (strstr(text, TOO_LONG))
        return pfs_fail(PFS_ENAMETOOLONG, "a path or value is too long: %d bytes is the limit",
                        PATH_MAX - 1);
    return 0;
}

struct pfs_path pfs_path(const char *fmt, ...)
{
    struct pfs_path path;
    va_list ap;

    va_start(ap, fmt);
    if (vsnprintf(path.s, sizeof(path.s), fmt, ap) >= (int)sizeof(path.s))
        path = too_long();
    va_end(ap);
    return path;
}

struct pfs_path pfs_shell_word(const char *word)
{
    struct pfs_path out = {"'"};
    char *end = out.s + 1;

    if (*word && !strpbrk(word, " \t\n'\"\\$`&|;<>()[]{}*?!#~"))
        return pfs_path("%s", word);
    for (; *word && end < out.s + sizeof(out.s) - 6; word++)
        end = *word == '\'' ? stpcpy(end, "'\\''") : mempcpy(end, word, 1);
    *end = '\'';
    return *word ? too_long() : out;
}

bool pfs_exists(const char *dir, const char *name)
{
    return faccessat(AT_FDCWD, pfs_path("%s/%s", dir, name).s, F_OK, AT_SYMLINK_NOFOLLOW) == 0;
}

int pfs_check_exists(const char *dir, const char *name, bool *found)
{
    *found = pfs_exists(dir, name);
    return *found || errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s/%s", dir, name);
}

bool pfs_program_find(const char *name, char *path, size_t size)
{
    static const char *const places[] = {"", "/sbin", "/bin", NULL};
    char self[PATH_MAX];
    const ssize_t n = readlink("/proc/self/exe", self, sizeof(self));
    const char *slash = n > 0 ? memrchr(self, '/', (size_t)n) : NULL;
    const char *parent = slash ? memrchr(self, '/', (size_t)(slash - self)) : NULL;

    for (unsigned i = 0; slash && places[i]; i++) {
        const char *end = *places[i] && parent ? parent : slash;

        snprintf(path, size, "%.*s%s/%s", (int)(end - self), self, places[i], name);
        if (access(path, X_OK) == 0)
            return true;
    }
    return false;
}

struct pfs_path pfs_escaped(const char *text, char special)
{
    struct pfs_path out;
    size_t len = 0;

    for (; *text && len < sizeof(out.s) - 2; text++) {
        if (*text == '\\' || *text == special)
            out.s[len++] = '\\';
        out.s[len++] = *text;
    }
    out.s[len] = '\0';
    return *text ? too_long() : out;
}

uint64_t pfs_birth_time_us(const char *path)
{
    struct statx st;

    if (statx(AT_FDCWD, path, 0, STATX_BTIME, &st) != 0 || !(st.stx_mask & STATX_BTIME) ||
        st.stx_btime.tv_sec <= 0)
        return 0;
    return (uint64_t)st.stx_btime.tv_sec * 1000000 + st.stx_btime.tv_nsec / 1000;
}
