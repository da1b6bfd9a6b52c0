#include "fs/postgres/wal/pg_segments.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "fs/postgres/timeline_history.h"

#define SPANS_MAX 1000000

bool pfs_pg_is_segment_name(const char *name)
{
    return strlen(name) == 24 && strspn(name, "0123456789ABCDEF") == 24;
}

struct pfs_path pfs_pg_segment_name(uint32_t timeline, pfs_lsn lsn, uint32_t segment_bytes)
{
    return pfs_path("%08X%08X%08X", timeline, (unsigned)(lsn >> 32), (uint32_t)lsn / segment_bytes);
}

int pfs_pg_file_open(const char *dir, const char *name, FILE **out)
{
    char path[PATH_MAX + 32];
    struct stat st;
    int fd, err = 0;

    *out = NULL;
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return pfs_fail_errno(errno, "%s", path);
    if (fstat(fd, &st) == 0 && !S_ISREG(st.st_mode))
        err = pfs_fail(PFS_EINVAL, "%s is not a regular file", path);
    else if (!(*out = fdopen(fd, "r")))
        err = pfs_fail_errno(errno, "%s", path);
    if (err)
        close(fd);
    return err;
}

static int add_span(struct pfs_pg_segments *s, uint32_t timeline, pfs_lsn end)
{
    if (s->n_spans == SPANS_MAX || pfs_array_grow(&s->spans, s->n_spans, 1, sizeof(*s->spans)))
        return pfs_fail(PFS_ENOMEM, "%s: too many timelines", s->dir);
    s->spans[s->n_spans++] = (struct pfs_pg_span){timeline, end};
    return 0;
}

static int read_history(struct pfs_pg_segments *s, const char *name, FILE *f)
{
    char line[PFS_TIMELINE_LINE_BYTES];
    int err = 0;

    while (!err && fgets(line, sizeof(line), f)) {
        struct pfs_timeline_fork fork;
        const enum pfs_timeline_line kind = pfs_timeline_parse_line(line, &fork);

        if (kind == PFS_TIMELINE_LINE_FORK)
            err = add_span(s, fork.parent, fork.lsn);
        else if (kind == PFS_TIMELINE_LINE_INVALID)
            err = pfs_fail(PFS_ECORRUPT, "%s/%s is not the history of a timeline", s->dir, name);
    }
    return !err && ferror(f) ? pfs_fail_errno(errno, "%s/%s", s->dir, name) : err;
}

int pfs_pg_segments_init(struct pfs_pg_segments *s, const char *dir, uint32_t segment_bytes,
                         uint32_t timeline)
{
    char name[32];
    FILE *f;
    int err;

    *s = (struct pfs_pg_segments){.dir = dir, .segment_bytes = segment_bytes};
    snprintf(name, sizeof(name), "%08X.history", timeline);
    err = pfs_pg_file_open(dir, name, &f);
    if (f) {
        err = read_history(s, name, f);
        fclose(f);
    } else if (err == PFS_ENOENT) {
        err = 0; /* it has no ancestors */
    }
    return err ? err : add_span(s, timeline, PFS_LSN_MAX);
}

void pfs_pg_segments_release(struct pfs_pg_segments *s)
{
    if (s->file)
        fclose(s->file);
    free(s->spans);
}

/* Take the file of the newest timeline that has a part of this segment. */
static int open_segment(struct pfs_pg_segments *s, uint64_t segment)
{
    const pfs_lsn lsn = segment * s->segment_bytes;
    int err = pfs_fail(PFS_ENOENT, "%s has no timeline with %s", s->dir, pfs_lsn_print(lsn).s);

    if (s->file)
        fclose(s->file);
    s->file = NULL;
    s->file_segment = segment;
    for (size_t i = s->n_spans; err == PFS_ENOENT && i-- > 0;) {
        if (s->spans[i].end < lsn || (i > 0 && s->spans[i - 1].end / s->segment_bytes > segment))
            continue;
        err = pfs_pg_file_open(
            s->dir, pfs_pg_segment_name(s->spans[i].timeline, lsn, s->segment_bytes).s, &s->file);
    }
    return err;
}

int pfs_pg_segments_read(struct pfs_pg_segments *s, pfs_lsn lsn, void *buf, size_t size,
                         size_t *got)
{
    const uint64_t segment = lsn / s->segment_bytes;
    const int err = s->file && s->file_segment == segment ? 0 : open_segment(s, segment);

    *got = 0;
    if (err)
        return err;
    if (fseeko(s->file, (off_t)(lsn % s->segment_bytes), SEEK_SET) == 0) {
        *got = fread(buf, 1, size, s->file);
        if (!ferror(s->file))
            return 0;
    }
    return pfs_fail_errno(errno, "%s: reading the WAL at %s", s->dir, pfs_lsn_print(lsn).s);
}
