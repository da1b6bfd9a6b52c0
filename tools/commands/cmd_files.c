/* pagefs cat and ls: show the files of a branch as they were. */
#include "tools/commands/cmd_files.h"

#include <assert.h>
#include <grp.h>
#include <pwd.h>
#include <regex.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/cmd.h"
#include "apps/cli/moment.h"
#include "apps/cli/table.h"
#include "base/array.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/locate.h"
#include "fs/client/point_files.h"

/* --- POINT:PATH ------------------------------------------------------------------------------- */

/* Colons also occur in times and after words such as pg, so the point is parsed by this pattern. */
#define CLOCK_PATTERN                                                                              \
    "([0-9]{4}-[0-9]{2}-[0-9]{2}T|[^@:]* )?[0-9]{1,2}:[0-9]{2}(:[0-9]{2}([.,][0-9]+)?)?"           \
    "( ?[AaPp][Mm])?([Zz]| ?[+-][0-9]{2}(:?[0-9]{2})?)?( [A-Za-z][^:]*| [0-9]{4}[^:]*)?"
#define WORD_PATTERN  "(pg|xid|before-xid|restore-point):[^:]*"
#define POINT_PATTERN "^(([^@:]*@)?" CLOCK_PATTERN "|[^@:]*@" WORD_PATTERN "|[^:]*)(:|$)"

/* Whether "14:05" is the file 05 of a branch or snapshot called 14. */
static bool begins_with_name(const char *volume, const char *text)
{
    const int n = (int)strspn(text, "0123456789");

    return volume && (n == 1 || n == 2) && text[n] == ':' &&
           cmd_is_name(volume, pfs_path("%.*s", n, text).s);
}

/* Split text in place; *path is NULL if there is none. */
static void split(const char *volume, char *text, const char **point, const char **path)
{
    regmatch_t m[2];
    regex_t re;
    int no_match = regcomp(&re, POINT_PATTERN, REG_EXTENDED);

    assert(!no_match);
    no_match = regexec(&re, text, 2, m, 0);
    regfree(&re);
    *point = text;
    *path = NULL;
    if (!no_match && begins_with_name(volume, text))
        m[0].rm_eo = (m[1].rm_eo = (regoff_t)strcspn(text, ":")) + 1;
    if (no_match || !text[m[1].rm_eo]) /* an invalid point is reported when it is resolved */
        return;
    text[m[1].rm_eo] = '\0';
    *path = text + m[0].rm_eo;
}

struct target {
    const char *point, *path;
    struct pfs_point_files *files;
    struct pfs_point_file file;
};

/* Open the branch's files and the requested one. */
static int open_point(const char *volume, struct target *t)
{
    struct pfs_path point;
    int err;

    if ((err = cmd_point(volume, t->point, "", false, &point)) ||
        (err = pfs_point_files_open(volume, point.s, &t->files)))
        return err;
    if (t->files->ops->open(t->files, NULL, *t->path ? t->path : "/", true, &t->file) == 0)
        return 0;
    err = pfs_context(PFS_EIO, "%s", t->point);
    t->files->ops->destroy(t->files);
    return err;
}

/* err: of the work with it. */
static int close_target(struct target *t, int err)
{
    if (err)
        pfs_context(err, "%s:%s", t->point, t->path);
    t->files->ops->close(t->files, &t->file);
    t->files->ops->destroy(t->files);
    return err;
}

/* --- cat -------------------------------------------------------------------------------------- */

static int copy_out(struct target *t)
{
    static char buf[1 << 18];
    uint64_t off = 0;
    size_t len;
    int err;

    if (!S_ISREG(t->file.st.st_mode))
        return pfs_fail(S_ISDIR(t->file.st.st_mode) ? PFS_EISDIR : PFS_EINVAL, "it is %s",
                        S_ISDIR(t->file.st.st_mode) ? "a directory" : "not a regular file");
    do {
        err = t->files->ops->read(t->files, &t->file, buf, sizeof(buf), off, &len);
        if (!err && fwrite(buf, 1, len, stdout) != len)
            return 0; /* main() reports the error */
        off += len;
    } while (!err && len > 0);
    return err;
}

static int run_cat(const struct cmd *cmd, int argc, char **argv)
{
    const char *given = NULL;
    const struct pfs_option options[] = {CMD_VOLUME(&given), {0}};
    int code = cmd_options_and_operands(cmd, argc, argv, options, 1, argc, "POINT:PATH is missing");
    char *volume = NULL;
    struct target t;
    int err;

    for (; code < 0 && optind < argc; optind++) {
        if (!volume && strchr(argv[optind], ':') && (err = pfs_find_volume(given, &volume)))
            return cmd_no_volume(cmd, argv, err);
        split(volume, argv[optind], &t.point, &t.path);
        if (!t.path)
            code = cmd_usage_error(cmd, argv, "'%s' names no file: POINT:PATH", t.point);
        else if (open_point(volume, &t) || close_target(&t, copy_out(&t)))
            code = cmd_fail(argv, CMD_FAILED);
    }
    free(volume);
    return code < 0 ? CMD_OK : code;
}

const struct cmd cmd_cat = {
    .name = "cat",
    .asks_store = true,
    .points_are_operands = true,
    .summary = "print files as they were at a point in history",
    .usage = "POINT:PATH... [-V VOLUME]",
    .help = "Copy files, as they were at a point in history, to standard output. PATH begins\n"
            "at the root of the branch.\n",
    .takes_url = true,
    .run = run_cat,
};

/* --- ls --------------------------------------------------------------------------------------- */

struct names {
    char **all;
    size_t n;
};

static int add_name(void *ctx, const char *name)
{
    struct names *names = ctx;

    if (pfs_array_grow(&names->all, names->n, 1, sizeof(*names->all)))
        return PFS_ENOMEM;
    names->all[names->n] = strdup(name);
    return names->all[names->n] ? (names->n++, 0) : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int by_bytes(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* As ls(1) shows it: "drwxr-xr-x". */
static void mode_text(mode_t mode, char text[11])
{
    text[0] = "?pc?d?b?-?l?s???"[mode >> 12 & 15];
    for (unsigned i = 0; i < 9; i++)
        text[1 + i] = (char)(mode & 0400u >> i ? "rwx"[i % 3] : '-');
    for (unsigned i = 0; i < 3; i++) /* each of the three special bits replaces an x */
        if (mode & 04000u >> i)
            text[3 + 3 * i] = (text[3 + 3 * i] == 'x' ? "sst" : "SST")[i];
    text[10] = '\0';
}

static void add_owner(struct cmd_table *table, const struct stat *st)
{
    const struct passwd *user = getpwuid(st->st_uid);
    const struct group *group = getgrgid(st->st_gid);

    if (user)
        cmd_table_text(table, user->pw_name);
    else
        cmd_table_number(table, st->st_uid);
    if (group)
        cmd_table_text(table, group->gr_name);
    else
        cmd_table_number(table, st->st_gid);
}

/* Where `ls` puts its entries. If neither is set, it prints only their names. */
struct listing {
    struct cmd_table *table;
    json_t *entries;
};

static void add_row(struct cmd_table *table, const struct stat *st, const char *name,
                    const char *target)
{
    char text[11];

    mode_text(st->st_mode, text);
    cmd_table_text(table, text);
    cmd_table_number(table, st->st_nlink);
    add_owner(table, st);
    cmd_table_bytes(table, (uint64_t)st->st_size);
    cmd_table_text(table, pfs_time(pfs_ns_of_timespec(&st->st_mtim)).s);
    cmd_table_text(table, name);
    cmd_table_text(table, target);
}

static json_t *encode_entry(const struct stat *st, const char *name, const char *target)
{
    json_t *j = json_object();
    char text[11];

    mode_text(st->st_mode, text);
    pfs_json_set_text(j, "name", name);
    pfs_json_set_text(j, "mode", text);
    pfs_json_set_uint(j, "links", st->st_nlink);
    pfs_json_set_uint(j, "uid", st->st_uid);
    pfs_json_set_uint(j, "gid", st->st_gid);
    pfs_json_set_uint(j, "bytes", (uint64_t)st->st_size);
    pfs_json_set_uint(j, "modified_ns", pfs_ns_of_timespec(&st->st_mtim));
    pfs_json_set_text(j, "target", S_ISLNK(st->st_mode) ? target : NULL);
    return j;
}

static int add_entry(struct listing to, struct pfs_point_files *files, struct pfs_point_file *file,
                     const char *name)
{
    char target[4096] = "";
    int err = 0;

    if (S_ISLNK(file->st.st_mode))
        err = files->ops->readlink(files, file, target, sizeof(target));
    if (to.entries)
        json_array_append_new(to.entries, encode_entry(&file->st, name, target));
    else
        add_row(to.table, &file->st, name, target);
    return err;
}

static void print_name(const char *name)
{
    char quoted[1100];

    pfs_quote_name(name, quoted, sizeof(quoted));
    puts(quoted);
}

static int list_directory(struct target *t, struct listing to)
{
    const bool in_long = to.table || to.entries;
    struct names names = {0};
    struct pfs_point_file file;
    int err = t->files->ops->list(t->files, &t->file, add_name, &names);

    if (names.n > 0)
        qsort(names.all, names.n, sizeof(*names.all), by_bytes);
    for (size_t i = 0; i < names.n; i++) {
        if (!err && !in_long)
            print_name(names.all[i]);
        if (!err && in_long)
            err = t->files->ops->open(t->files, &t->file, names.all[i], false, &file);
        if (!err && in_long) {
            err = add_entry(to, t->files, &file, names.all[i]);
            t->files->ops->close(t->files, &file);
        }
        free(names.all[i]);
    }
    free(names.all);
    return err;
}

static int list_target(struct target *t, bool in_long, bool script, FILE *out, json_t *entries)
{
    static const char *const titles[] = {"MODE",    ">LINKS", "OWNER",     "GROUP", ">SIZE",
                                         "CHANGED", "NAME",   "POINTS TO", NULL};
    struct cmd_table table;
    const struct listing to = {in_long ? &table : NULL, entries};
    int err = 0;

    cmd_table_init(&table, script, titles);
    table.out = out;
    if (S_ISDIR(t->file.st.st_mode))
        err = list_directory(t, to);
    else if (in_long || entries)
        err = add_entry(to, t->files, &t->file, t->path);
    else
        print_name(t->path);
    cmd_table_print(&table);
    return err;
}

/* entries: a JSON array that gets the entries instead of `out`; or NULL. */
static int list(const char *volume, char *operand, bool in_long, bool script, FILE *out,
                json_t *entries)
{
    struct target t;
    int err;

    split(volume, operand, &t.point, &t.path);
    if (!t.path)
        t.path = "/";
    err = open_point(volume, &t);
    return err ? err : close_target(&t, list_target(&t, in_long, script, out, entries));
}

int cmd_ls_script(const char *volume, const char *operand, FILE *out)
{
    struct pfs_path copy = pfs_path("%s", operand);

    return list(volume, copy.s, true, true, out, NULL);
}

static int run_ls(const struct cmd *cmd, int argc, char **argv)
{
    bool in_long = false, script = false, json = false;
    const char *given = NULL;
    const struct pfs_option options[] = {
        CMD_VOLUME(&given),
        {"long", 'l', NULL, "with type, permissions, owner, size and time", .flag = &in_long},
        CMD_JSON(&json),
        CMD_SCRIPT(&script),
        {0},
    };
    const int code =
        cmd_options_and_operands(cmd, argc, argv, options, 1, 1, "POINT or POINT:PATH is missing");
    char *volume;
    int err;

    if (code >= 0)
        return code;
    if ((err = pfs_find_volume(given, &volume)))
        return cmd_no_volume(cmd, argv, err);
    json_t *entries = json ? json_array() : NULL;

    err = list(volume, argv[optind], !json && (in_long || script), script, stdout, entries);
    free(volume);
    if (!err && json)
        return cmd_print_json(argv, json_pack("{s:o}", "entries", entries), false);
    json_decref(entries);
    return err ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

const struct cmd cmd_ls = {
    .name = "ls",
    .asks_store = true,
    .points_are_operands = true,
    .summary = "list a directory as it was at a point in history",
    .usage = "POINT[:PATH] [-l] [-j | -H] [-V VOLUME]",
    .help = "List a directory as it was at a point in history. PATH begins at the root of the\n"
            "branch.\n",
    .takes_url = true,
    .run = run_ls,
};
