/* Turns any dump into a stream of SQL. Files are recognized by their content, and are opened here,
 * since the cluster's owner may have no access to them. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/import/dump.h"

#define HEAD_BYTES   PFS_DUMP_HEAD_BYTES
#define TAR_MAGIC_AT 257
#define WRAPPERS_MAX 4
#define ARGS_MAX     128

static const struct {
    const char *magic, *program[4];
} decoders[] = {
    {"\x1f\x8b", {"gzip", "-cd"}},
    {"\x28\xb5\x2f\xfd", {"zstd", "-cdq"}},
    {"\x50\x2a\x4d\x18", {"zstd", "-cdq"}}, /* pzstd begins with a skippable frame */
    {"\x04\x22\x4d\x18", {"lz4", "-cdq"}},
    {"\3757zXZ", {"xz", "-cd"}},
    {"BZh", {"bzip2", "-cd"}},
    {"\xff\xfe", {"iconv", "-fUTF-16", "-tUTF-8"}}, /* as PowerShell redirects output */
    {"\xfe\xff", {"iconv", "-fUTF-16", "-tUTF-8"}},
};
static const char *const as_it_is[] = {"cat", NULL};
static const char *const cr_to_lf[] = {"tr", "\r", "\n", NULL};

/* pg_dump's tar begins with toc.dat. So may a directory dump that GNU tar has packed, but there a
 * blank follows the magic. */
const char *pfs_dump_format_of(const char *head)
{
    if (strncmp(head, "PGDMP", 5) == 0)
        return "-Fc";
    return strcmp(head, "toc.dat") == 0 && head[TAR_MAGIC_AT + 5] != ' ' ? "-Ft" : NULL;
}

static bool is_package(const char *head)
{
    const bool is_tar = memcmp(head + TAR_MAGIC_AT, "ustar", 5) == 0 && strlen(head) < TAR_MAGIC_AT;

    if (pfs_dump_format_of(head))
        return false;
    return is_tar || memcmp(head, "PK\3\4", 4) == 0 || memcmp(head, "7z\xbc\xaf", 4) == 0;
}

/* Classic Mac OS ended lines with CR. One at the head's end may be a part of CR LF. */
static bool has_cr_line_ends(const char *head)
{
    const char *cr = strchr(head, '\r');

    return cr && cr[1] && !strchr(head, '\n') && !pfs_dump_format_of(head) && !is_package(head);
}

static const char *const *decoder_for(const char *head)
{
    for (size_t i = 0; i < sizeof(decoders) / sizeof(*decoders); i++)
        if (strncmp(head, decoders[i].magic, strlen(decoders[i].magic)) == 0)
            return decoders[i].program;
    return has_cr_line_ends(head) ? cr_to_lf : NULL;
}

const char *pfs_dump_temp_dir(void)
{
    const char *given = secure_getenv("TMPDIR");

    return given && *given ? given : "/var/tmp";
}

struct pfs_path pfs_dump_parent(const char *path)
{
    return pfs_path("%.*s.", (int)(basename(path) - path), path);
}

/* --- programs --------------------------------------------------------------------------------- */

static int start(const struct pfs_dump *d, struct pfs_child *child)
{
    child->in = d->source->fd < 0 ? PFS_CHILD_NULL : d->source->fd;
    if (d->source->size_bytes && lseek(d->source->fd, 0, SEEK_SET) != 0)
        return pfs_fail_errno(errno, "rewinding it");
    return pfs_pg_tool_start(&d->source->reader, child);
}

static int open_output(const struct pfs_dump *d, struct pfs_child *child, FILE **out)
{
    int ends[2], err;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return pfs_fail_errno(errno, "a pipe");
    (void)fcntl(ends[0], F_SETPIPE_SZ, 1 << 20);
    child->out = ends[1];
    *out = fdopen(ends[0], "r");
    err = *out ? start(d, child) : pfs_fail(PFS_ENOMEM, "out of memory");
    close(ends[1]);
    if (!*out)
        close(ends[0]);
    else if (err)
        fclose(*out);
    return err;
}

/* A program whose output wasn't read to the end is killed, and isn't blamed. */
static int close_output(struct pfs_child *child, FILE *output)
{
    const int err =
        feof(output) ? pfs_pg_tool_wait(child) : pfs_child_stop(child->pid, SIGKILL, 60);

    fclose(output);
    return err;
}

static int run_with_input(const struct pfs_dump *d, struct pfs_child *program, FILE *input)
{
    char rest[4096];
    int err;

    program->in = fileno(input);
    if ((err = pfs_pg_tool_start(&d->source->reader, program)) || (err = pfs_pg_tool_wait(program)))
        return err;
    while (fread(rest, 1, sizeof(rest), input) > 0) /* the decoder's checksum comes last */
        continue;
    return 0;
}

int pfs_dump_feed(const struct pfs_dump *d, struct pfs_child *program)
{
    struct pfs_child decoder = {.args = d->source->decoder};
    FILE *decoded = NULL;
    int err, failed;

    if (d->source->decoder == as_it_is) { /* zip's list of files is at its end, so bsdtar seeks */
        err = start(d, program);
        return err ? err : pfs_pg_tool_wait(program);
    }
    if ((err = open_output(d, &decoder, &decoded)))
        return err;
    err = run_with_input(d, program, decoded);
    failed = close_output(&decoder, decoded);
    return err ? err : failed;
}

/* --- opening ---------------------------------------------------------------------------------- */

/* Go on with what a program makes of the input, in a file without a name. */
static int spool(struct pfs_dump *d, const char *const *program)
{
    const char *dir = pfs_dump_temp_dir();
    struct pfs_path path = pfs_path("%s/pagefs-dump-XXXXXX", dir);
    struct pfs_child child = {.args = program, .out = mkostemp(path.s, O_CLOEXEC)};
    int err;

    if (child.out < 0)
        return pfs_fail_errno(errno, "a temporary file in %s (TMPDIR)", dir);
    unlink(path.s);
    err = start(d, &child);
    if (!err)
        err = pfs_pg_tool_wait(&child);
    close(d->source->fd);
    d->source->fd = child.out;
    d->source->size_bytes = (uint64_t)lseek(d->source->fd, 0, SEEK_END);
    return err ? pfs_context(err, "unpacking it in %s (TMPDIR)", dir) : 0;
}

static int read_head(const struct pfs_dump *d, const char *const *program, char *head)
{
    struct pfs_child child = {.args = program};
    FILE *output = NULL;
    const int err = open_output(d, &child, &output);

    if (err)
        return err;
    const size_t len = fread(head, 1, HEAD_BYTES, output);

    memset(head + len, 0, HEAD_BYTES - len);
    return close_output(&child, output);
}

/* Compressed SQL is decoded in each pass. An archive is unpacked once, since pg_restore seeks.
 * Returns 1 if it is a package. */
static int recognize(struct pfs_dump *d)
{
    char head[HEAD_BYTES + 1] = "";
    int err =
        pread(d->source->fd, head, HEAD_BYTES, 0) < 0 ? pfs_fail_errno(errno, "reading it") : 0;

    for (unsigned n = 0; !err && n < WRAPPERS_MAX && (d->source->decoder = decoder_for(head));
         n++) {
        if ((err = read_head(d, d->source->decoder, head)))
            return err;
        if (!pfs_dump_format_of(head) && !decoder_for(head))
            return is_package(head);
        err = spool(d, d->source->decoder);
    }
    d->source->format = pfs_dump_format_of(head);
    d->source->decoder = d->source->format ? NULL : as_it_is;
    return err ? err : is_package(head);
}

/* pg_dump makes it with mode 700. In that case, pg_restore runs as the directory's owner. */
static int open_directory(struct pfs_dump *d, const struct stat *st)
{
    pfs_pg_owner_begin(&d->source->reader);
    const int toc = openat(d->source->fd, "toc.dat", O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    pfs_pg_owner_end();
    pfs_close_quietly(toc);
    d->source->format = "-Fd";
    return toc < 0 ? pfs_pg_owner_look_up(st, &d->source->reader) : 0;
}

static void close_files(struct pfs_dump *d)
{
    pfs_close_quietly(d->source->fd);
    pfs_close_quietly(d->source->cwd_fd);
    pfs_close_quietly(d->source->dir_fd);
    d->source->fd = d->source->cwd_fd = d->source->dir_fd = -1;
    d->source->size_bytes = 0;
    d->source->decoder = NULL;
}

/* Open the file with this path from a directory; "" is standard input. */
static int open_files(struct pfs_dump *d, const char *cwd, const char *path)
{
    struct stat st;

    close_files(d);
    d->source->cwd_fd = open(cwd, O_PATH | O_CLOEXEC);
    d->source->fd = *path ? openat(d->source->cwd_fd, path, O_RDONLY | O_CLOEXEC)
                          : fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 3);
    if (d->source->fd < 0 || fstat(d->source->fd, &st) != 0)
        return pfs_fail_errno(errno, "opening it");
    d->source->file = pfs_path("%s", S_ISREG(st.st_mode) ? path : "");
    d->source->dir_fd =
        openat(d->source->cwd_fd, pfs_dump_parent(d->source->file.s).s, O_PATH | O_CLOEXEC);
    return 0;
}

/* Returns 1 if it is a package. */
static int examine(struct pfs_dump *d)
{
    struct stat st;
    int err = 0;

    if (fstat(d->source->fd, &st) != 0)
        return pfs_fail_errno(errno, "opening it");
    if (isatty(d->source->fd))
        return pfs_fail(PFS_EINVAL, "it is a terminal: pipe a dump into this command");
    if (S_ISDIR(st.st_mode))
        return open_directory(d, &st);
    if (S_ISREG(st.st_mode))
        d->source->size_bytes = (uint64_t)st.st_size;
    else
        err = spool(d, as_it_is);
    return err ? err : recognize(d);
}

/* Go on with the dump in a package. A script in TOP/sql/ is meant to be run in TOP. */
static int open_package(struct pfs_dump *d)
{
    struct pfs_path dir, file;
    int err = pfs_dump_unpack(d, &dir, &file);

    if (err)
        return err;
    const char *slash = strchr(file.s, '/');
    const int top_len = slash == strrchr(file.s, '/') ? 0 : (int)(slash + 1 - file.s);

    pfs_pg_owner_begin(&d->im->from);
    err = open_files(d, pfs_path("%s/%.*s", dir.s, top_len, file.s).s, file.s + top_len);
    pfs_pg_owner_end();
    return err ? err : examine(d);
}

int pfs_dump_open(struct pfs_dump *d)
{
    const char *path = d->source->path.s;

    d->source->reader = d->im->from;
    if (!*path)
        return 0;
    int err = open_files(d, ".", strcmp(path, "-") == 0 ? "" : path);

    if (!err)
        err = examine(d);
    for (unsigned n = 0; err == 1 && n < WRAPPERS_MAX; n++)
        err = open_package(d);
    return err == 1 ? pfs_fail(PFS_EINVAL, "it is packed too many times: unpack it") : err;
}

void pfs_dump_close(struct pfs_dump *d)
{
    close_files(d);
    pfs_dump_remove_unpacked(d);
}

/* --- reading ---------------------------------------------------------------------------------- */

struct command {
    const char *args[ARGS_MAX];
    unsigned n;
    struct pfs_path conninfo;
    char patterns[ARGS_MAX][72];
};

static void add(struct command *c, const char *const *args)
{
    while (*args)
        c->args[c->n++] = *args++;
}

static int add_pg_dump(const struct pfs_pg_import *im, struct command *c)
{
    struct pfs_path schemas = pfs_path("%s", im->excluded_schemas ? im->excluded_schemas : "");

    add(c, PFS_ARGS("pg_dump", "-wC", "-d", c->conninfo.s));
    if (im->fill) /* only the database itself and its large objects */
        add(c, PFS_ARGS("--no-subscriptions", "--no-publications", "-bn*", "-N*"));
    /* The role may have no access to these. */
    for (char *rest = schemas.s; rest && *rest; c->n++) {
        if (c->n + 3 >= ARGS_MAX)
            return pfs_fail(PFS_EINVAL, "--exclude-schema names too many schemas");
        snprintf(c->patterns[c->n], sizeof(*c->patterns), "-N\"%.63s\"", strsep(&rest, ","));
        c->args[c->n] = c->patterns[c->n];
    }
    return pfs_pg_conninfo_of(im->conn, im->private_dir, &c->conninfo);
}

static int make_command(const struct pfs_dump *d, bool is_survey, struct command *c)
{
    int err = 0;

    if (d->source->decoder)
        add(c, d->source->decoder);
    else if (d->source->format)
        add(c,
            PFS_ARGS("pg_restore", d->source->joins_database ? "-f-" : "-Cf-", d->source->format));
    else
        err = add_pg_dump(d->im, c);
    if (!d->source->decoder && is_survey)
        add(c, PFS_ARGS("--section=pre-data", "--section=post-data"));
    if (d->source->format && !d->source->size_bytes)
        add(c, PFS_ARGS("/proc/self/fd/0"));
    return err;
}

int pfs_dump_read(const struct pfs_dump *d, bool is_survey,
                  int (*each)(void *ctx, struct pfs_dump_script *s), void *ctx)
{
    struct command command = {0};
    struct pfs_child child = {.args = command.args};
    struct pfs_dump_script script;
    char buffer[128 << 10];
    FILE *sql = NULL;
    int err, failed;

    if ((err = make_command(d, is_survey, &command)) || (err = open_output(d, &child, &sql)))
        return err;
    (void)setvbuf(sql, buffer, _IOFBF, sizeof(buffer)); /* a pipe's own is 4 KiB */
    pfs_dump_script_init(&script, sql);
    while (!err && (err = pfs_dump_next(&script)) == 1)
        err = each(ctx, &script);
    failed = close_output(&child, sql);
    if (failed == PFS_EIO && d->source->format && !script.read_bytes)
        pfs_context(failed, "it is damaged, or needs a newer Postgres than %s (see --pg-bindir)",
                    d->source->reader.bindir);
    else if (failed == PFS_EIO && d->source->fd >= 0)
        pfs_context(failed, "it is cut short or damaged");
    pfs_dump_script_release(&script);
    return failed ? failed : err;
}
