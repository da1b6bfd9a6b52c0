#include "fs/postgres/role_block.h"
#include "fs/postgres/markers.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define FIRST_LINE PFS_PG_ROLE_FILE /* the setting has the same name */
#define LAST_LINE  FIRST_LINE "_end"

static const char *const state_words[PFS_BLOCK_STATES] = {"", "pending", "refused", "held",
                                                          "ready"};

/* Postgres refuses a file with a setting that it doesn't know. */
static const struct {
    const char *setting;
    unsigned since; /* the first major version that has the setting */
} of_every_copy[] = {
    {"archive_mode=off", 0},
    /* A user who turns archiving on for the copy doesn't get the original's archive with it. */
    {"archive_command=", 0},
    {"archive_library=", 15},
    {"archive_cleanup_command=", 12},
    /* The original's standbys never connect to the copy, so its commits must not wait for them. */
    {"synchronous_standby_names=", 0},
    {"synchronized_standby_slots=", 17},
};

/* --- reading ---------------------------------------------------------------------------------- */

static const char *next_line(const char *line)
{
    line += strcspn(line, "\n");
    return line + (*line == '\n');
}

/* The first line from `text` on that sets `name`, or NULL. */
static const char *find_line(const char *text, const char *name)
{
    const size_t len = strlen(name);

    for (const char *line = text; *line; line = next_line(line)) {
        const char *word = line + strspn(line, " \t");

        if (strncasecmp(word, name, len) == 0 && word[len] && strchr(" \t=", word[len]))
            return line;
    }
    return NULL;
}

/* Where the text continues after the block that begins at `first`. */
static const char *after_block(const char *first)
{
    const char *last = find_line(first, LAST_LINE);

    return next_line(last ? last : first);
}

struct pfs_role_block pfs_role_block_read(const char *text)
{
    const char *first = find_line(text, FIRST_LINE);
    char role[16], state[16];
    unsigned branch;

    if (!first)
        return (struct pfs_role_block){PFS_BLOCK_NONE};
    if (find_line(first, LAST_LINE) &&
        sscanf(first, FIRST_LINE " = '%15s %9u %15[a-z]", role, &branch, state) == 3)
        for (enum pfs_role_block_state s = PFS_BLOCK_PENDING; s < PFS_BLOCK_STATES; s++)
            if (strcmp(state, state_words[s]) == 0)
                return (struct pfs_role_block){s, strcmp(role, "original") != 0, branch};
    return (struct pfs_role_block){PFS_BLOCK_PENDING, .is_copy = true};
}

bool pfs_role_block_is_overridden(const char *text, const char *name)
{
    const char *first = find_line(text, FIRST_LINE);

    return first && find_line(after_block(first), name);
}

/* --- writing ---------------------------------------------------------------------------------- */

static int add_text(struct pfs_buf *out, const char *text)
{
    return pfs_buf_add(out, text, strlen(text));
}

/* Add "NAME=VALUE" as a line, which is quoted as ALTER SYSTEM does it. */
static int add_setting(struct pfs_buf *out, const char *setting)
{
    const size_t name_len = strcspn(setting, "=");
    int err = add_text(out, pfs_path("%.*s = '", (int)name_len, setting).s);

    for (const char *c = setting + name_len + 1; *c && !err; c++) {
        if (*c == '\'' || *c == '\\')
            err = pfs_buf_add(out, c, 1);
        if (!err)
            err = pfs_buf_add(out, *c == '\n' ? " " : c, 1);
    }
    return err ? err : add_text(out, "'\n");
}

static int add_block(struct pfs_buf *out, const struct pfs_role_block *block, unsigned version,
                     const char *const *more)
{
    const size_t n_common = block->is_copy ? sizeof(of_every_copy) / sizeof(*of_every_copy) : 0;
    const struct pfs_path first =
        pfs_path(FIRST_LINE "=%s %u %s", block->is_copy ? "copy" : "original", block->branch,
                 state_words[block->state]);
    int err = out->len > 0 && out->data[out->len - 1] != '\n' ? add_text(out, "\n") : 0;

    if (!err)
        err = add_setting(out, first.s);
    if (!err)
        err =
            add_text(out, "# pagefs maintains the lines up to " LAST_LINE "; see pagefs-pg(8).\n");
    for (size_t i = 0; i < n_common && !err; i++)
        if (version >= of_every_copy[i].since)
            err = add_setting(out, of_every_copy[i].setting);
    for (; *more && !err; more++)
        err = add_setting(out, *more);
    return err ? err : add_setting(out, LAST_LINE "=");
}

static int compose(const char *text, const struct pfs_role_block *block, unsigned version,
                   const char *const *more, struct pfs_buf *out)
{
    const struct pfs_role_block old = pfs_role_block_read(text);
    const bool has_block = block->state != PFS_BLOCK_NONE;
    /* What follows a branch's own block was set on that branch, and keeps its precedence. */
    const bool stays = has_block && old.state != PFS_BLOCK_NONE && old.branch == block->branch &&
                       old.is_copy == block->is_copy;
    const char *first = find_line(text, FIRST_LINE);
    int err = pfs_buf_add(out, text, first ? (size_t)(first - text) : strlen(text));

    if (!err && stays)
        err = add_block(out, block, version, more);
    if (!err && first)
        err = add_text(out, after_block(first));
    if (!err && has_block && !stays)
        err = add_block(out, block, version, more);
    return err;
}

int pfs_role_block_replace(const char *text, const struct pfs_role_block *block, unsigned version,
                           const char *const *more, struct pfs_role_edit *out)
{
    const size_t old_len = strlen(text);
    int err;

    pfs_buf_init(&out->text, PFS_PG_AUTO_CONF_BYTES);
    err = compose(text, block, version, more, &out->text);
    out->final_len = out->text.len;
    while (!err && out->text.len < old_len)
        err = add_text(&out->text, "\n");
    if (!err && out->final_len == old_len && old_len > 0 &&
        memcmp(out->text.data, text, old_len) == 0)
        out->text.len = 0;
    return err;
}

/* Only a postmaster looks its sockets' group up. Every program checks the value of an enumeration,
 * and quotes a wrong one. */
struct pfs_path pfs_role_block_refusal(const char *reason, bool is_pending)
{
    return pfs_path("%s=%s", is_pending ? "unix_socket_group" : "xmlbinary", reason);
}
