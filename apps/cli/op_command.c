#include "apps/cli/op_command.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/moment.h"
#include "apps/cli/target.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/progress.h"
#include "fs/client/client.h"
#include "fs/client/locate.h"
#include "pg/scratch/scratch_databases.h"

/* --- the request ------------------------------------------------------------------------------ */

/* The row's field of this name, or one of the command's own, which has the type `own`. */
static struct pfs_field field_of(const struct cmd_op *op, const char *name, enum pfs_field_type own)
{
    const struct pfs_field *field = pfs_operation_field(pfs_operation_find(op->op), name);

    assert(field || *name == '.');
    return field ? *field : (struct pfs_field){.name = name, .type = own};
}

bool cmd_op_has_points(const struct cmd_op *op)
{
    for (const struct pfs_field *f = pfs_operation_find(op->op)->fields; f->name; f++)
        if (f->type == PFS_FIELD_POINT)
            return true;
    return false;
}

static int set(json_t *request, const struct pfs_field *field, const char *text)
{
    uint64_t number = 0;
    int err;

    switch (field->type) {
    case PFS_FIELD_EXPIRY:
        err = pfs_parse_until(text, pfs_wall_ns(), &number);
        break;
    case PFS_FIELD_SPAN:
        err = pfs_parse_span(text, &number);
        break;
    case PFS_FIELD_BYTES:
        err = pfs_parse_size(text, &number);
        break;
    case PFS_FIELD_COUNT:
        err = pfs_parse_count(text, &number);
        break;
    default:
        if (json_object_set_new(request, field->name, json_string(text)))
            return pfs_fail(PFS_EINVAL, "'%s' is not UTF-8", text);
        return 0;
    }
    pfs_json_set_uint(request, field->name, number);
    return err;
}

/* Set a field of a request from what a user has typed. Errors: PFS_EINVAL; PFS_ECANCELED. */
static int cmd_op_set(const struct cmd_op *op, json_t *request, const char *name, const char *text)
{
    const struct pfs_field field = field_of(op, name, PFS_FIELD_TEXT);

    return set(request, &field, text);
}

/* An operand -2m arrives as @-2m, so that it isn't taken for options. */
static const char *as_typed(const char *operand)
{
    return operand + (strncmp(operand, "@-", 2) == 0);
}

/* The last operand was probably meant as the value of the command's first option. */
static int suggest_option(const struct cmd_op *op, char **argv, const char *typed_volume)
{
    const char *value = as_typed(argv[optind]);
    char *found = NULL;
    const char *volume = pfs_find_volume(typed_volume, &found) ? "VOLUME" : cmd_advice_volume();

    free(found);
    return pfs_fail(PFS_EINVAL, "'%s' is one operand too many; did you mean: %s %s --%s %s -V %s",
                    value, argv[0], pfs_shell_word(argv[optind - 1]).s, op->options[0].name,
                    pfs_shell_word(value).s, pfs_shell_word(volume).s);
}

static int set_operands(const struct cmd_op *op, json_t *request, const char *volume, int argc,
                        char **argv)
{
    const char *first = op->options[0].field;
    int err = 0;

    for (unsigned i = 0; op->operands[i] && !err; i++) {
        const struct pfs_field field = field_of(op, op->operands[i], PFS_FIELD_TEXT);

        if (optind < argc)
            err = set(request, &field, argv[optind++]);
        else if (op->operands[i + op->optional])
            return pfs_fail(PFS_EINVAL, "%s is missing", field.what ? field.what : field.name);
    }
    if (!err && optind < argc && cmd_op_has_points(op) && pfs_objstore_is_url(argv[optind - 1]))
        return pfs_fail(PFS_EINVAL, "it takes no store; for backups, see `pagefs help backup`");
    if (!err && optind + 1 == argc && first && !json_object_get(request, first) &&
        field_of(op, first, PFS_FIELD_BOOL).type == PFS_FIELD_POINT)
        return suggest_option(op, argv, volume);
    if (!err && optind < argc)
        return pfs_fail(PFS_EINVAL, "'%s' is one operand too many%s", as_typed(argv[optind]),
                        cmd_op_has_points(op) ? "; a time with spaces needs quotes" : "");
    return err;
}

struct call {
    const char *volume;
    bool json, script;
    json_t *request;
};

/* A "no" to the question about a time is not wrong usage. */
static int refuse_line(const struct cmd *cmd, char **argv, int err)
{
    return err == PFS_ECANCELED ? cmd_fail(argv, CMD_FAILED)
                                : cmd_usage_error(cmd, argv, "%s", pfs_err_message());
}

/* One of the command's own options, and the request that it goes into. */
struct field {
    struct pfs_field field;
    bool clears;
    json_t *request;
};

static int take_field(void *ctx, const char *text)
{
    const struct field *f = ctx;

    if (f->field.type != PFS_FIELD_BOOL)
        return set(f->request, &f->field, text);
    pfs_json_set_bool(f->request, f->field.name, !f->clears);
    return 0;
}

/* Returns an exit code, or -1 to continue. */
static int read_line(const struct cmd *cmd, struct call *call, int argc, char **argv)
{
    struct pfs_option options[4 + PFS_FIELDS_MAX + 1] = {0};
    struct field fields[PFS_FIELDS_MAX];
    struct pfs_consent consent = {.names = cmd->op->obstacles};
    int n = 0, code, err;

    for (const struct pfs_option *own = cmd->op->options; own->name; own++, n++) {
        fields[n] = (struct field){field_of(cmd->op, own->field, PFS_FIELD_BOOL), own->clears,
                                   call->request};
        options[n] = *own;
        options[n].take = take_field;
        options[n].ctx = &fields[n];
        options[n].bare = fields[n].field.type == PFS_FIELD_BOOL;
    }
    if (consent.names)
        options[n++] = (struct pfs_option)CMD_IGNORE(&consent);
    options[n++] = (struct pfs_option)CMD_VOLUME(&call->volume);
    options[n++] = (struct pfs_option)CMD_JSON(&call->json);
    if (cmd->op->table)
        options[n] = (struct pfs_option)CMD_SCRIPT(&call->script);
    code = cmd_options(cmd, argc, argv, options);
    if (code >= 0)
        return code;
    if (consent.names)
        pfs_json_set_text(call->request, ".ignore", consent.given);
    if (cmd->op->extra && !call->script)
        pfs_json_set_bool(call->request, cmd->op->extra, true);
    err = set_operands(cmd->op, call->request, call->volume, argc, argv);
    if (!err && cmd->op->complete)
        err = cmd->op->complete(call->request);
    if (pfs_arg_given(call->request, ".volume"))
        call->volume = pfs_arg_text(call->request, ".volume");
    return err ? refuse_line(cmd, argv, err) : -1;
}

/* --- the reply -------------------------------------------------------------------------------- */

/* A copy of the request without the fields that aren't sent. */
static json_t *what_is_sent(const json_t *request)
{
    json_t *sent = json_copy((json_t *)(uintptr_t)request), *value;
    const char *field;

    json_object_foreach((json_t *)(uintptr_t)request, field, value) {
        if (field[0] == '.')
            json_object_del(sent, field);
    }
    return sent;
}

struct asking {
    const struct cmd_op *op;
    const json_t *request;
    const char *volume;
    json_t *reply;
};

static int carry_out(void *ctx)
{
    struct asking *a = ctx;
    json_t *sent = what_is_sent(a->request);
    int err = a->op->check ? a->op->check(a->volume, a->request) : 0;

    if (!err)
        err = pfs_pg_capture_and_ask(a->volume, sent, &a->reply);
    if (err == PFS_EINVAL && pfs_err_reason(err) == PFS_REASON_UNKNOWN_OPERATION)
        err = pfs_context(err, "the mount is too old for this; mount the volume again");
    json_decref(sent);
    if (!err && a->op->then && !pfs_client_is_delegated(a->volume, NULL))
        a->op->then(a->volume, a->reply);
    return err;
}

/* A range such as a@-1h..a names its branch itself. */
static int complete_target(const struct cmd_op *op, const char *volume, json_t *request)
{
    const char *given = json_string_value(json_object_get(request, op->target));
    const char *point = given;
    int err;

    if (given && field_of(op, op->target, PFS_FIELD_TEXT).type == PFS_FIELD_POINT)
        return 0; /* cmd_point() sees to it */
    if (!given && (json_object_get(request, "from") || json_object_get(request, "to")))
        return 0;
    err = cmd_target_complete(volume, (struct cmd_target){.point = &point});
    return err || point == given ? err : cmd_op_set(op, request, op->target, point);
}

/* In a project, a branch may be named as git names it. */
static int translate_name(const struct cmd_op *op, const char *volume, json_t *request)
{
    const char *name = pfs_json_string(request, "name");

    if (strncmp(op->op, "branch.", strlen("branch.")) != 0 || !strpbrk(name, "/@"))
        return 0;
    return cmd_op_set(op, request, "name", cmd_stored_name(volume, name).s);
}

static int translate_points(const struct cmd_op *op, const char *volume, json_t *request)
{
    const char *branch = op->points_of ? pfs_json_string(request, op->points_of) : "";
    struct pfs_path point;
    int err = 0;

    for (const struct pfs_field *f = pfs_operation_find(op->op)->fields; f->name && !err; f++) {
        if (f->type != PFS_FIELD_POINT || !json_object_get(request, f->name))
            continue;
        err = cmd_point(volume, pfs_json_string(request, f->name), branch,
                        pfs_request_changes(request), &point);
        if (!err)
            err = set(request, f, point.s);
    }
    return err;
}

/* Return op->says, with each {field} replaced by that field's value in the request, or else in the
 * reply. */
static struct pfs_path cmd_op_sentence(const struct cmd_op *op, const json_t *request,
                                       const json_t *reply)
{
    struct pfs_path line = {""};
    const char *rest = op->says, *brace;

    for (; (brace = strchr(rest, '{')); rest = strchr(brace, '}') + 1) {
        const struct pfs_path name = pfs_path("%.*s", (int)strcspn(brace + 1, "}"), brace + 1);

        line =
            pfs_path("%s%.*s%s", line.s, (int)(brace - rest), rest,
                     pfs_json_string(json_object_get(request, name.s) ? request : reply, name.s));
    }
    return pfs_path("%s%s", line.s, rest);
}

int cmd_op_perform(const struct cmd_op *op, const char *volume, json_t *request, json_t **reply)
{
    struct asking a = {.op = op, .request = request, .volume = volume};
    int err = op->target ? complete_target(op, volume, request) : 0;

    if (!err)
        err = translate_name(op, volume, request);
    if (!err)
        err = translate_points(op, volume, request);
    if (!err && json_object_get(request, ".restart") && pfs_operation_find(op->op)->takes)
        err = op->around(volume, request, carry_out, &a);
    else if (!err)
        err = carry_out(&a);
    *reply = a.reply;
    return err;
}

static bool is_about_cluster(const json_t *request)
{
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(request, "op"));

    return op && (op->place == PFS_AT_PREFIX || strcmp(op->name, "cluster.status") == 0);
}

static int ask(const struct cmd *cmd, const struct call *call, char **argv)
{
    const bool all = cmd->op->for_all && json_object_get(call->request, ".all");
    struct pfs_progress progress;
    json_t *reply;
    char *volume;
    int err;

    if (all || is_about_cluster(call->request))
        err = pfs_find_cluster(call->volume, &volume);
    else if (pfs_request_changes(call->request))
        err = pfs_find_volume_to_change(call->volume, &volume);
    else
        err = pfs_find_volume(call->volume, &volume);
    if (err)
        return cmd_no_volume(cmd, argv, err);
    if (all) {
        const int code = cmd->op->for_all(cmd->op, argv, volume, call->request, call->json);

        free(volume);
        return code;
    }
    pfs_progress_start(&progress, cmd->op->doing != NULL);
    if (cmd->op->doing)
        pfs_progress_show(&progress, "%s", cmd->op->doing);
    err = cmd_op_perform(cmd->op, volume, call->request, &reply);
    pfs_progress_clear(&progress);
    free(volume);
    if (!err && call->json)
        return cmd_print_json(argv, reply, false);
    if (!err && cmd->op->says)
        puts(cmd_spelled_on_terminal(cmd_op_sentence(cmd->op, call->request, reply).s).s);
    if (!err && cmd->op->print)
        cmd->op->print(&(struct cmd_output){call->request, reply, call->script});
    json_decref(reply);
    return err ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

int cmd_op_run(const struct cmd *cmd, int argc, char **argv)
{
    struct call call = {.request = json_pack("{s:s}", "op", cmd->op->op)};
    int code = read_line(cmd, &call, argc, argv);

    if (code < 0)
        code = ask(cmd, &call, argv);
    json_decref(call.request);
    return code;
}

void cmd_print_made(const struct cmd_output *o)
{
    const char *asked = pfs_json_string(o->reply, "asked");
    const uint64_t ns = pfs_json_uint(o->request, "expires_ns");

    if (pfs_json_bool(o->reply, "rounded"))
        printf("%s lies within a record, so this is the state before that record.\n",
               *asked ? asked : "The point");
    if (pfs_json_bool(o->reply, "approximate"))
        fputs(PFS_APPROXIMATE "\n", stderr);
    if (ns)
        printf("It expires %s, at %s.\n", pfs_when(ns, pfs_wall_ns()).s, pfs_time(ns).s);
}
