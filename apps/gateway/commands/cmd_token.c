/* pagefs token: manages a gateway's tokens, through its HTTP API or directly in its state
 * directory. Either way the same operations run (apps/gateway/token_ops.c). */
#include <stdlib.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "apps/cli/table.h"
#include "apps/gateway/commands/gateway_client.h"
#include "apps/gateway/gateway.h"
#include "apps/gateway/http_request.h"
#include "apps/gateway/token_store.h"
#include "base/clock.h"
#include "base/human_text.h"

struct token_call {
    const char *op;
    int operands;
    void (*print)(const json_t *reply, bool script);
};

/* --- requests --------------------------------------------------------------------------------- */

/* Whoever owns the state directory has all rights. */
static int ask_here(const char *state_dir, json_t *fields, const char *name, json_t **reply)
{
    const struct pfs_operation *op = pfs_http_operation_find(pfs_gateway_tables(), name);
    const char *user = getenv("SUDO_USER");
    struct pfs_gateway gateway = {.state_dir = state_dir};
    struct pfs_token owner = {.name = "local", .rights = PFS_TOKEN_ALL};
    struct pfs_gateway_call call = {&gateway, &owner, ""};
    char *body = json_dumps(fields, 0);
    json_t *request = NULL;
    int err = body ? pfs_http_request_read(op, body, strlen(body), pfs_wall_ns(), &request)
                   : pfs_fail(PFS_ENOMEM, "out of memory");

    if (user && pfs_token_check_name(user) == 0)
        snprintf(owner.name, sizeof(owner.name), "%.57s@local", user);
    if (!err && access(state_dir, F_OK) != 0)
        err = pfs_fail(PFS_ENOENT,
                       "no gateway has run in %s: set PAGEFS_URL and PAGEFS_TOKEN, or name its "
                       "directory with --state-dir",
                       state_dir);
    if (!err && !(err = pfs_tokens_prepare(state_dir)))
        err = pfs_call_run(&call, op, request, reply);
    json_decref(request);
    free(body);
    return err;
}

static int ask(const char *state_dir, json_t *fields, const char *name, json_t **reply)
{
    const char *url = getenv("PAGEFS_URL");

    if (state_dir || !url || !*url)
        return ask_here(state_dir ? state_dir : PFS_GATEWAY_STATE_DIR, fields, name, reply);
    pfs_json_set_text(fields, "op", name);
    return cmd_gateway_ask(fields, NULL, reply);
}

static struct pfs_path joined(const char *const *words)
{
    struct pfs_path text = {""};

    for (; *words; words++)
        text = pfs_path("%s%s%s", text.s, *text.s ? "," : "", *words);
    return text;
}

static void set_if_given(json_t *fields, const char *key, const char *text)
{
    if (text)
        pfs_json_set_text(fields, key, text);
}

/* The token is valid all the same, since the volume may be created later. */
static void warn_of_unknown_volumes(const char *state_dir, const json_t *token)
{
    const json_t *wanted = json_object_get(token, "volumes");
    json_t *fields = json_object(), *reply = NULL;
    const int err = ask(state_dir, fields, "gateway.volumes", &reply);
    const json_t *known = json_object_get(reply, "volumes");

    for (size_t i = 0; !err && json_is_string(json_array_get(wanted, i)); i++) {
        const json_t *name = json_array_get(wanted, i);
        bool exists = strcmp(json_string_value(name), "*") == 0;

        for (size_t k = 0; k < json_array_size(known); k++)
            exists |= json_equal(name, json_array_get(known, k));
        if (!exists)
            fprintf(stderr,
                    "warning: no volume '%s' was found; the token works once the gateway serves "
                    "one of that name\n",
                    pfs_shown(json_string_value(name)));
    }
    json_decref(fields);
    json_decref(reply);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const struct token_call *t = cmd->data;
    const char *rights[PFS_TOKEN_VOLUMES_MAX + 1] = {0}, *volumes[PFS_TOKEN_VOLUMES_MAX + 1] = {0};
    const char *roles[PFS_ROLE_LIST_MAX + 1] = {0};
    const char *state_dir = NULL, *subtree = NULL, *expires = NULL;
    bool json = false, script = false;
    const struct pfs_option options[] = {
        {"rights", 'r', "LIST",
         "default: list,connect,start,create,reset,delete. Further: history, mask, superuser, "
         "protected, admin; or all",
         .texts = rights, .max = PFS_TOKEN_VOLUMES_MAX},
        {"volume", 'V', "NAME",
         "repeatable, or '*' for all; default: that of PAGEFS_URL, or the only one",
         .texts = volumes, .max = PFS_TOKEN_VOLUMES_MAX},
        {"subtree", 's', "BRANCH", "only this branch or database and its descendants",
         .text = &subtree},
        {"role", 'U', "NAME", "only URLs for this role of the source; repeatable", .texts = roles,
         .max = PFS_ROLE_LIST_MAX},
        {"expires", 'e', "WHEN", "12h, 2027-01-31, never; default: 90d", .text = &expires},
        {"state-dir", 0, "DIR",
         "work on the gateway's own files, as their owner. That is the default without PAGEFS_URL, "
         "in " PFS_GATEWAY_STATE_DIR,
         .text = &state_dir},
        CMD_JSON(&json),
        CMD_SCRIPT(&script),
        {0},
    };
    const int code = cmd_options_and_operands(cmd, argc, argv, options, t->operands, t->operands,
                                              "the token's name is missing");
    json_t *fields, *reply = NULL;
    int err;

    if (code >= 0)
        return code;
    fields = json_object();
    set_if_given(fields, "name", t->operands ? argv[optind] : NULL);
    set_if_given(fields, "rights", *rights ? joined(rights).s : NULL);
    set_if_given(fields, "volumes", *volumes ? joined(volumes).s : NULL);
    set_if_given(fields, "roles", *roles ? joined(roles).s : NULL);
    set_if_given(fields, "subtree", subtree);
    set_if_given(fields, "expires_ns", expires);
    err = ask(state_dir, fields, t->op, &reply);
    json_decref(fields);
    if (err)
        return cmd_fail(argv, CMD_FAILED);
    if (strcmp(t->op, "token.create") == 0)
        warn_of_unknown_volumes(state_dir, reply);
    if (json)
        return cmd_print_json(argv, reply, false);
    t->print(reply, script);
    json_decref(reply);
    return CMD_OK;
}

/* --- answers ---------------------------------------------------------------------------------- */

static void print_created(const json_t *reply, bool script)
{
    const uint64_t ns = pfs_json_uint(reply, "expires_ns");

    (void)script;
    puts(pfs_shown(pfs_json_string(reply, "token")));
    if (isatty(STDERR_FILENO))
        fprintf(stderr, "This is for PAGEFS_TOKEN, and can't be shown again. It %s%s.\n",
                ns ? "expires " : "doesn't expire", ns ? pfs_when(ns, pfs_wall_ns()).s : "");
}

static void names_cell(struct cmd_table *t, const json_t *token, const char *field)
{
    const json_t *list = json_object_get(token, field);
    const char *words[PFS_TOKEN_VOLUMES_MAX + 1] = {0};

    for (unsigned i = 0; i < PFS_TOKEN_VOLUMES_MAX; i++)
        words[i] = json_string_value(json_array_get(list, i));
    cmd_table_text(t, joined(words).s);
}

static void print_list(const json_t *reply, bool script)
{
    static const struct cmd_column columns[] = {{"NAME", cmd_table_text_of, "name"},
                                                {"VOLUMES", names_cell, "volumes"},
                                                {"SUBTREE", cmd_table_text_of, "subtree"},
                                                {"EXPIRES", cmd_table_when_of, "expires_ns"},
                                                {"BY", cmd_table_text_of, "created_by"},
                                                {"RIGHTS", names_cell, "rights"},
                                                {0}};

    cmd_table_list(json_object_get(reply, "tokens"), columns, script);
}

static void print_revoked(const json_t *reply, bool script)
{
    const json_t *made = json_object_get(reply, "made");
    const json_t *databases = json_object_get(reply, "databases");

    (void)script;
    printf("Revoked token %s", pfs_shown(pfs_json_string(reply, "name")));
    for (size_t i = 0; json_is_string(json_array_get(made, i)); i++)
        printf("%s %s", i ? "," : ", and with it",
               pfs_shown(json_string_value(json_array_get(made, i))));
    puts(".");
    for (size_t i = 0; json_is_string(json_array_get(databases, i)); i++)
        printf("%s %s", i ? "," : "The URLs of these databases have ended:",
               pfs_shown(json_string_value(json_array_get(databases, i))));
    if (json_array_size(databases) > 0)
        puts(". `pagefs db url NAME` prints the new one.");
}

/* --- the commands ----------------------------------------------------------------------------- */

static const struct cmd create = {
    .name = "token create",
    .summary = "create a token for a gateway",
    .usage = "NAME [--rights LIST] [--volume NAME] [--subtree BRANCH] [OPTION...]",
    .help = "Create a token, and print it. It can't have more rights than your own.\n"
            "\n" CMD_GATEWAY_HELP "Your token needs the right admin.\n",
    .shared_options = "rights volume subtree role expires json state-dir",
    .run = run,
    .data = &(const struct token_call){"token.create", 1, print_created},
};

static const struct cmd list = {
    .name = "token list",
    .summary = "list a gateway's tokens",
    .usage = "[-H]",
    .help = "List the tokens that have no more rights than your own, without their secrets.\n"
            "\n" CMD_GATEWAY_HELP "Your token needs the right admin.\n",
    .shared_options = "json state-dir script",
    .run = run,
    .data = &(const struct token_call){"token.list", 0, print_list},
};

static const struct cmd revoke_command = {
    .name = "token revoke",
    .summary = "revoke a token",
    .usage = "NAME",
    .help = "Revoke a token at once, and all tokens that it has made. Each database whose URL\n"
            "they have obtained keeps its data, disconnects its clients, and gets a new URL.\n"
            "\n" CMD_GATEWAY_HELP "Your token needs the right admin.\n",
    .shared_options = "json state-dir",
    .run = run,
    .data = &(const struct token_call){"token.revoke", 1, print_revoked},
};

const struct cmd *const cmd_token[] = {&create, &list, &revoke_command, NULL};
