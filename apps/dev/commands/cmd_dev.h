/* What the commands of `pagefs dev` share. */
#ifndef PFS_APPS_DEV_COMMANDS_CMD_DEV_H
#define PFS_APPS_DEV_COMMANDS_CMD_DEV_H

#include "apps/cli/cmd.h"
#include "apps/dev/dev_database.h"
#include "apps/dev/git/dev_git.h"
#include "base/consent.h"

struct dev_call {
    struct dev_project project;
    struct dev_target target;
    struct dev_database db;

    /* From the command line. */
    const char *name, *from, *database, *role, *listen, *bindir, *old_bindir;
    uint64_t idle_ns;
    struct pfs_consent consent;
    bool script, json, history, dry_run, insecure;

    /* Results, besides target and db. dev_call_end() frees them. */
    struct pfs_path kept_as;       /* reset: the name of the previous data */
    struct pfs_text_list affected; /* prune, upgrade: names of databases */
    char *schema_diff;             /* diff: the schema's differences, as text */
};

/* Encode the results of a call that has succeeded, for --json. Ownership: the caller's. */
typedef json_t *dev_encode_fn(const struct dev_call *c);
/* The encoder for commands that print a URL. */
dev_encode_fn dev_encode_url;
/* An object that has c->affected as its only field. */
json_t *dev_encode_affected(const struct dev_call *c, const char *field);

/* A command that works on the open project. For cmd->data, with cmd_dev_verb() as cmd->run. */
struct dev_verb {
    int (*work)(struct dev_call *c);
    dev_encode_fn *encode;
    int min_operands, max_operands;
    /* Don't consult git unless a name is given, so that the command works in a broken
     * repository. */
    bool ignores_git;
};
int cmd_dev_verb(const struct cmd *cmd, int argc, char **argv);
/* Close the project, and print the error or the JSON. Returns the exit code. */
int dev_call_end(struct dev_call *c, char **argv, dev_encode_fn *encode, int err);

/* Find c->name's database, create it if it is missing, and start it. */
int dev_call_start(struct dev_call *c) PFS_MUST_USE;
/* Like dev_call_start(), and print a URL: the worktree's address if that leads to this database, or
 * else the database's own URL. */
int dev_call_print_url(struct dev_call *c) PFS_MUST_USE;
/* Find the point in a started database's history at the time `when`. Set c->db's database name and
 * Postgres programs to those that applied at that time. */
int dev_call_find_past(struct dev_call *c, const char *when, struct pfs_path *point) PFS_MUST_USE;
/* Create the open project's initial data (its import) from its configuration files, as `dev init`
 * without arguments does. */
int dev_import_described(struct dev_project *p,
                         const struct dev_gathered_spec *described) PFS_MUST_USE;
/* Remember the database and role in c->db's URL as options for later imports, unless these options
 * are already set. */
int dev_call_keep_names(const struct dev_call *c) PFS_MUST_USE;

extern const struct cmd cmd_dev_init, cmd_dev_up, cmd_dev_list, cmd_dev_prune, cmd_dev_delete;
extern const struct cmd cmd_dev_run, cmd_dev_diff, cmd_dev_psql, cmd_dev_log;

#endif
