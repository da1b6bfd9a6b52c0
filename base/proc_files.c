#include "base/proc_files.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"

struct pfs_proc_path pfs_proc_path(pid_t pid, const char *name)
{
    struct pfs_proc_path path;

    snprintf(path.s, sizeof(path.s), "/proc/%d/%s", (int)pid, name);
    return path;
}

/* --- files ------------------------------------------------------------------------------------ */

ssize_t pfs_proc_read(const char *path, char *text, size_t size)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    const ssize_t n = fd < 0 ? -1 : read(fd, text, size - 1);
    const int errnum = errno;

    if (fd >= 0)
        close(fd);
    text[n > 0 ? n : 0] = '\0';
    return n < 0 ? -errnum : n;
}

struct pfs_proc_file pfs_proc_open(const char *path, char separator)
{
    return (struct pfs_proc_file){.f = fopen(path, "re"), .separator = separator};
}

char *pfs_proc_next(struct pfs_proc_file *file)
{
    const ssize_t n = file->f ? getdelim(&file->record, &file->size, file->separator, file->f) : 0;

    if (n <= 0)
        return NULL;
    if (file->record[n - 1] == file->separator)
        file->record[n - 1] = '\0';
    return file->record;
}

void pfs_proc_close(struct pfs_proc_file *file)
{
    if (file->f)
        fclose(file->f);
    free(file->record);
}

char *pfs_proc_field(const char *path, const char *label)
{
    struct pfs_proc_file file = pfs_proc_open(path, '\n');
    const size_t len = strlen(label);
    char *field = NULL;

    for (const char *line; !field && (line = pfs_proc_next(&file));)
        if (strncmp(line, label, len) == 0)
            field = strdup(line + len + strspn(line + len, " \t"));
    pfs_proc_close(&file);
    return field;
}

uint64_t pfs_proc_number(const char *path, const char *label, int base, uint64_t otherwise)
{
    char *field = pfs_proc_field(path, label), *end = field;
    const uint64_t number = field ? strtoull(field, &end, base) : 0;
    const bool found = end != field;

    free(field);
    return found ? number : otherwise;
}

/* --- lists ------------------------------------------------------------------------------------ */

struct pfs_proc_list pfs_proc_list_processes(void)
{
    return (struct pfs_proc_list){opendir("/proc")};
}

struct pfs_proc_list pfs_proc_list_fds(pid_t pid)
{
    return (struct pfs_proc_list){opendir(pfs_proc_path(pid, "fd").s)};
}

bool pfs_proc_list_next(struct pfs_proc_list *list, int *out)
{
    for (const struct dirent *entry; list->dir && (entry = readdir(list->dir));)
        if (isdigit((unsigned char)*entry->d_name)) {
            *out = atoi(entry->d_name);
            return true;
        }
    return false;
}

void pfs_proc_list_close(struct pfs_proc_list *list)
{
    if (list->dir)
        closedir(list->dir);
}

/* --- a process or a thread -------------------------------------------------------------------- */

struct pfs_proc_name pfs_proc_name(pid_t pid)
{
    struct pfs_proc_name name;

    (void)pfs_proc_read(pfs_proc_path(pid, "comm").s, name.s, sizeof(name.s));
    name.s[strcspn(name.s, "\n")] = '\0';
    return name;
}

pid_t pfs_proc_parent(pid_t pid)
{
    return (pid_t)pfs_proc_number(pfs_proc_path(pid, "status").s, "PPid:", 10, 0);
}

pid_t pfs_proc_of_thread(pid_t thread)
{
    return (pid_t)pfs_proc_number(pfs_proc_path(thread, "status").s, "Tgid:", 10, 0);
}

bool pfs_proc_belongs_to(pid_t pid, uid_t uid)
{
    struct stat st;

    return stat(pfs_proc_path(pid, "").s, &st) == 0 && st.st_uid == uid;
}

bool pfs_proc_shares_namespace(pid_t pid, const char *kind)
{
    struct stat ours, theirs;

    if (stat(pfs_path("/proc/self/ns/%s", kind).s, &ours) != 0)
        return true;
    return stat(pfs_path("/proc/%d/ns/%s", (int)pid, kind).s, &theirs) == 0 &&
           theirs.st_ino == ours.st_ino;
}
