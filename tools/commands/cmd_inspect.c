/* pagefs log, diff and tree: show a volume's history. */
#include <inttypes.h>
#include <langinfo.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/op_command.h"
#include "apps/cli/table.h"
#include "apps/mistakes/commands/cmd_pg_du.h"
#include "base/err.h"
#include "base/human_text.h"

/* --- log -------------------------------------------------------------------------------------- */

static int set_text(json_t *request, const char *field, const char *text, size_t len)
{
    return len && json_object_set_new(request, field, json_stringn(text, len))
               ? pfs_fail(PFS_EINVAL, "'%s' is not UTF-8", text)
               : 0;
}

/* Split "A..B" into from A and to B. "A.." has no end; "..B" and "B" have no beginning. */
static int split_range(json_t *request)
{
    const char *range = pfs_json_string(request, ".range"), *dots = strstr(range, "..");
    int err;

    if (!*range)
        return 0;
    if (!dots)
        return set_text(request, "to", range, strlen(range));
    err = set_text(request, "from", range, (size_t)(dots - range));
    return err ? err : set_text(request, "to", dots + 2, strlen(dots + 2));
}

static void print_log(const struct cmd_output *o)
{
    static const char *const titles[] = {"TIME",           "WHEN",  "LSN", "POSTGRES LSN",
                                         ">JOURNAL SINCE", "EVENT", NULL};
    static const char *const script[] = {"TIME", "LSN", "POSTGRES LSN", "JOURNAL", "EVENT", NULL};
    const json_t *event;
    struct cmd_table t;
    char text[300];
    size_t i;

    cmd_table_init(&t, o->script, o->script ? script : titles);
    json_array_foreach(json_object_get(o->reply, "events"), i, event) {
        const char *kind = pfs_json_string(event, "kind"), *name = pfs_json_string(event, "name");
        uint64_t time_ns = pfs_json_uint(event, "time_ns");

        if (!*name && strcmp(kind, "branch") == 0)
            name = "(deleted)";
        snprintf(text, sizeof(text), "%s%s%s", strcmp(kind, "mark") == 0 ? "" : kind,
                 *name ? " " : "", name);
        cmd_table_text(&t, time_ns ? pfs_time(time_ns).s : "");
        if (!o->script)
            cmd_table_when_of(&t, event, "time_ns");
        cmd_table_text_of(&t, event, "lsn");
        cmd_table_text_of(&t, event, "pg_lsn");
        cmd_table_bytes_of(&t, event, "bytes");
        cmd_table_text(&t, text);
    }
    cmd_table_print(&t);
}

static const struct cmd log_command = {
    .name = "log",
    .summary = "show times and LSNs in a branch's history, with branches and snapshots",
    .usage = "[POINT..POINT] [--branch NAME] [--limit N]",
    .help = "Print marks in a branch's history: times, their LSNs, how far Postgres' own WAL\n"
            "had been written, and how much journal there is between them; also where\n"
            "branches were created and snapshots are. For transactions, use `pagefs pg log`.\n"
            "\n"
            "  POINT..POINT         the range; either end may be omitted\n",
    CMD_OP("log", .points_of = "branch", .target = "branch", .operands = {".range"}, .optional = 1,
           .options =
               {{"branch", 'b', "NAME", "this branch (default: that of the points, or main)",
                 .field = "branch"},
                {"limit", 'l', "N",
                 "at most N marks, evenly chosen (default 1000); 0: only branches and snapshots",
                 .field = "limit"}},
           .table = true, .complete = split_range, .print = print_log),
};

/* --- diff ------------------------------------------------------------------------------------- */

static void print_stat(const json_t *reply)
{
    const json_t *stat = json_object_get(reply, "stat");
    const uint64_t files = pfs_json_uint(stat, "files"), pages = pfs_json_uint(stat, "pages");

    printf("%" PRIu64 " file%s, %" PRIu64 " page%s, %s\n", files, files == 1 ? "" : "s", pages,
           pages == 1 ? "" : "s", pfs_bytes(pfs_json_uint(stat, "bytes")).s);
}

static char *must_alloc(size_t bytes)
{
    char *memory = malloc(bytes);

    if (!memory) {
        fputs("out of memory\n", stderr);
        exit(1);
    }
    return memory;
}

/* Print [[3, 7], [9, 9]] as "3-7,9". */
static void add_ranges(struct cmd_table *t, const json_t *file, const char *field)
{
    const json_t *ranges = json_object_get(file, field);
    const size_t size = json_array_size(ranges) * 2 * sizeof("-18446744073709551615") + 1;
    char *text = must_alloc(size);
    const json_t *range;
    size_t i, len = 0;

    text[0] = '\0';
    json_array_foreach(ranges, i, range) {
        json_int_t from = json_integer_value(json_array_get(range, 0));
        json_int_t to = json_integer_value(json_array_get(range, 1));

        len += (size_t)snprintf(text + len, size - len, "%s%lld", len ? "," : "", (long long)from);
        if (from != to)
            len += (size_t)snprintf(text + len, size - len, "-%lld", (long long)to);
    }
    cmd_table_plain(t, text);
    free(text);
}

/* Add a path; directories end with a slash. Names that aren't UTF-8 are escaped already. */
static void add_path(struct cmd_table *t, const json_t *file, const char *field)
{
    const char *path = pfs_json_string(file, field);
    const size_t size = strlen(path) * strlen("\\ooo") + 8; /* as pfs_quote_name() needs it */
    char *text = must_alloc(size);

    if (pfs_json_bool(file, "escaped"))
        snprintf(text, size, "%s", path);
    else
        pfs_quote_name(path, text, size);
    if (*path && strcmp(pfs_json_string(file, "type"), "directory") == 0)
        memcpy(text + strlen(text), "/", 2);
    cmd_table_plain(t, text);
    free(text);
}

/* "public.orders (index) in shop" */
static void add_table(struct cmd_table *t, const json_t *file, const char *field)
{
    const char *part = pfs_json_string(file, "part"), *database = pfs_json_string(file, "database");
    const bool is_part = strcmp(part, "table") != 0;

    if (*pfs_json_string(file, field))
        cmd_table_text(t, pfs_path("%s%s%s%s%s%s", cmd_pg_table_name(file).s, is_part ? " (" : "",
                                   is_part ? part : "", is_part ? ")" : "", *database ? " in " : "",
                                   database)
                              .s);
    else
        cmd_table_text(t, "");
}

static void warn_of_unwritten(const struct cmd_output *o)
{
    const json_t *a = json_object_get(o->reply, "a"), *b = json_object_get(o->reply, "b");

    if (json_equal(a, b) || (!pfs_json_bool(a, "unwritten") && !pfs_json_bool(b, "unwritten")))
        return;
    fflush(stdout);
    cmd_advise(
        stderr,
        "Postgres had changes that it writes to its tables' files only at the next checkpoint,\n"
        "so these may not be the tables that differ. To compare those: pagefs pg diff %s %s\n",
        pfs_shell_word(pfs_json_string(o->request, "a")).s,
        pfs_shell_word(pfs_json_string(o->request, "b")).s);
}

static void print_diff(const struct cmd_output *o)
{
    const struct cmd_column columns[] = {{"CHANGE", cmd_table_text_of, "kind"},
                                         {">SIZE BEFORE", cmd_table_bytes_of, "size_a"},
                                         {">AFTER", cmd_table_bytes_of, "size_b"},
                                         {">PAGES", cmd_table_number_of, "pages_changed"},
                                         {"PATH", add_path, "path"},
                                         {"FROM", add_path, "from"},
                                         {"WHICH", add_ranges, "pages"},
                                         {o->script ? NULL : "TABLE", add_table, "table"},
                                         {0}};

    if (!pfs_json_bool(o->request, "stat"))
        cmd_table_list(json_object_get(o->reply, "files"), columns, o->script);
    if (!o->script) {
        print_stat(o->reply);
        warn_of_unwritten(o);
    }
}

static const struct cmd diff = {
    .name = "diff",
    .points_are_operands = true,
    .summary = "show the files and pages that differ between two points",
    .usage = "POINT POINT [--stat] [--pages]",
    .help = "Print which files were added, removed, renamed or changed from the first point\n"
            "to the second, and how many of their pages. It compares versions, not their\n"
            "data. Postgres files are shown with the name of their table. To compare the\n"
            "rows, use pagefs pg diff.\n",
    CMD_OP("diff", .operands = {"a", "b"},
           .options = {{"stat", 's', NULL, "print only the totals", .field = "stat"},
                       {"pages", 'p', NULL, "list the pages", .field = "pages"}},
           .table = true, .extra = "tables", .print = print_diff),
};

/* --- tree ------------------------------------------------------------------------------------- */

struct drawing {
    struct cmd_table t;
    const json_t *branches, *snapshots, *sizes;
    bool utf8, script;
};

#define INDENT_MAX 600 /* bytes; deeper levels are no longer indented further */

static const json_t *find_by_id(const json_t *list, const json_t *of)
{
    const json_t *item;
    size_t i;

    json_array_foreach(list, i, item) {
        if (json_equal(json_object_get(item, "id"), json_object_get(of, "id")))
            return item;
    }
    return NULL;
}

static void add_branch_row(struct drawing *d, const char *prefix, const json_t *branch)
{
    const char *name = pfs_json_string(branch, "name"), *fork = pfs_json_string(branch, "fork");
    const json_t *sizes = find_by_id(d->sizes, branch);

    cmd_table_text(&d->t,
                   pfs_path("%s%s%s", d->script ? "" : prefix, *name ? name : "(deleted)",
                            !d->script && pfs_json_bool(branch, "archived") ? " (archived)" : "")
                       .s);
    if (d->script)
        cmd_table_text(&d->t, "branch");
    cmd_table_text(&d->t, strcmp(fork, "0/0") == 0 ? "" : fork);
    cmd_table_text_of(&d->t, branch, "head");
    cmd_table_when_of(&d->t, branch, "created_ns");
    cmd_table_when_of(&d->t, branch, "expires_ns");
    cmd_table_bytes_of(&d->t, sizes, "logical_bytes");
    cmd_table_bytes_of(&d->t, sizes, "unique_bytes");
    cmd_table_bytes_of(&d->t, sizes, "history_bytes");
}

static void add_snapshot_row(struct drawing *d, const char *prefix, const char *name)
{
    const json_t *snapshot = pfs_json_named(d->snapshots, name);

    cmd_table_text(&d->t, d->script ? name : pfs_path("%s%s (snapshot)", prefix, name).s);
    if (d->script)
        cmd_table_text(&d->t, "snapshot");
    cmd_table_text_of(&d->t, snapshot, "lsn");
    cmd_table_text(&d->t, "");
    cmd_table_when_of(&d->t, snapshot, "created_ns");
    cmd_table_when_of(&d->t, snapshot, "expires_ns");
    cmd_table_text(&d->t, "");
    cmd_table_bytes_of(&d->t, snapshot, "unique_bytes");
    cmd_table_text(&d->t, "");
}

/* Compares ids, because a branch that was deleted while others depend on it has no name. */
static bool is_child(const json_t *branch, const json_t *of)
{
    uint64_t id = pfs_json_uint(branch, "parent_id");

    return id && id == pfs_json_uint(of, "id");
}

static const char *joint(const struct drawing *d, bool last)
{
    return d->utf8 ? (last ? "\u2514\u2500 " : "\u251c\u2500 ") : (last ? "`- " : "|- ");
}

static void draw(struct drawing *d, const json_t *branch, const char *indent, const char *own,
                 const char *below);

static void draw_below(struct drawing *d, const json_t *branch, const char *indent)
{
    const json_t *snapshots = json_object_get(branch, "snapshots"), *item;
    size_t n = json_array_size(snapshots), i;
    char prefix[INDENT_MAX + 16];

    json_array_foreach(d->branches, i, item)
        n += is_child(item, branch);
    json_array_foreach(snapshots, i, item) {
        n--;
        snprintf(prefix, sizeof(prefix), "%.600s%.15s", indent, joint(d, n == 0));
        add_snapshot_row(d, prefix, json_string_value(item));
    }
    json_array_foreach(d->branches, i, item) {
        if (!is_child(item, branch))
            continue;
        n--;
        draw(d, item, indent, joint(d, n == 0), n == 0 ? "   " : d->utf8 ? "\u2502  " : "|  ");
    }
}

/* own: printed before the branch's name; below: before the lines of its children. */
static void draw(struct drawing *d, const json_t *branch, const char *indent, const char *own,
                 const char *below)
{
    char prefix[INDENT_MAX + 16];

    snprintf(prefix, sizeof(prefix), "%.600s%.15s", indent, own);
    add_branch_row(d, prefix, branch);
    if (strlen(indent) + strlen(below) <= INDENT_MAX)
        snprintf(prefix, sizeof(prefix), "%.600s%.15s", indent, below);
    else
        snprintf(prefix, sizeof(prefix), "%.600s", indent);
    draw_below(d, branch, prefix);
}

static void print_tree(const struct cmd_output *o)
{
    static const char *const titles[] = {"BRANCH", "FORKED AT", "HEAD",     "MADE", "EXPIRES",
                                         ">SIZE",  ">UNIQUE",   ">HISTORY", NULL};
    static const char *const script[] = {"NAME",    "KIND", "FORKED AT", "HEAD",    "MADE",
                                         "EXPIRES", "SIZE", "UNIQUE",    "HISTORY", NULL};
    struct drawing d = {.branches = json_object_get(o->reply, "branches"),
                        .snapshots = json_object_get(o->reply, "snapshots"),
                        .sizes = json_object_get(o->reply, "sizes"),
                        .script = o->script};
    const json_t *branch, *other;
    size_t i, k;

    setlocale(LC_CTYPE, "");
    d.utf8 = strcmp(nl_langinfo(CODESET), "UTF-8") == 0;
    cmd_table_init(&d.t, o->script, o->script ? script : titles);
    json_array_foreach(d.branches, i, branch) {
        bool root = true;

        json_array_foreach(d.branches, k, other)
            root &= !is_child(branch, other);
        if (root)
            draw(&d, branch, "", "", "");
    }
    cmd_table_print(&d.t);
}

static const struct cmd tree = {
    .name = "tree",
    .summary = "show the branches as a tree, with LSNs, ages and sizes",
    .usage = "[OPTION...]",
    .help = "Draw the branches below their parents, and the snapshots of each. SIZE is that\n"
            "of its files. UNIQUE is what deleting the branch or snapshot would free, and\n"
            "HISTORY roughly how much of that is older versions. These two count stored,\n"
            "compressed bytes, unlike pagefs pg du.\n",
    CMD_OP("tree", .table = true, .print = print_tree),
};

const struct cmd *const cmd_inspect[] = {&log_command, &diff, &tree, NULL};
