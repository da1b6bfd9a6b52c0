#include "fs/client/client_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/waiting.h"
#include "fs/api/control_client.h"
#include "fs/api/control_socket.h"
#include "fs/client/locate.h"
#include "fs/node/mountpoint.h"

#define PROGRESS_TIMEOUT_S 2

/* --- a process on this machine ---------------------------------------------------------------- */

/* dir_fd -1: the mount's socket for other users. */
static int ask_socket(struct pfs_client *c, int dir_fd, const json_t *request, unsigned timeout_s,
                      json_t **reply)
{
    const char *op = pfs_json_string(request, "op");
    char *line = pfs_control_is_word(op) ? strdup(op) : json_dumps(request, JSON_COMPACT);
    int fd, err;

    if (!line)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (dir_fd < 0)
        err = pfs_control_delegate(c->device, line, reply);
    else if (!(err = pfs_control_ask(dir_fd, line, timeout_s, &fd)))
        err = c->list ? pfs_control_answer_list(fd, c->list, reply) : pfs_control_answer(fd, reply);
    free(line);
    /* The process doesn't answer, but ends: the connection closes when all of it is gone. */
    if (err == PFS_EIO && strcmp(op, "restart") == 0 && (*reply = json_object()))
        return 0;
    if (err == PFS_ENOENT && dir_fd < 0)
        return pfs_fail(PFS_EACCES, "Permission denied: its mount serves no other users; use sudo");
    return err;
}

static bool names_restore_point(const json_t *request)
{
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(request, "op"));

    for (const struct pfs_field *f = op ? op->fields : NULL; f && f->name; f++)
        if (f->type == PFS_FIELD_POINT &&
            strstr(pfs_json_string(request, f->name), "restore-point:"))
            return true;
    return false;
}

int pfs_client_ask_holder(struct pfs_client *c, const json_t *request, unsigned timeout_s,
                          bool *held, json_t **reply)
{
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(request, "op"));
    /* Whoever may open the control socket can ask about the process, whoever owns the volume. */
    const bool about_process = op && op->place >= PFS_AT_DAEMON && !op->grant.right;
    struct pfs_volume_dir *volume_dir;
    char holder[512];
    int err;

    *held = true;
    if (*c->device && !about_process)
        return (err = ask_socket(c, -1, request, 0, reply)) ? err : pfs_api_take_error(reply);
    err = pfs_volume_dir_open(c->volume, PFS_VOLUME_PEEK, 0, &volume_dir);
    if (err)
        return pfs_mounts_explain_no_volume(err, c->volume);
    err = pfs_volume_dir_holder(volume_dir, holder, sizeof(holder));
    if (err && err != PFS_ENOENT) {
        pfs_volume_dir_close(volume_dir);
        return err;
    }
    *held = !err;
    if (*held && names_restore_point(request))
        pfs_waiting_for(pfs_mono_ns(), 0,
                        "the mount (%s) to find the restore point in the WAL; its log shows how "
                        "far it has read, and Ctrl-C cancels",
                        holder);
    else if (*held && !timeout_s && !c->list &&
             !pfs_control_is_word(pfs_json_string(request, "op")))
        pfs_waiting_for(pfs_mono_ns(), 0, "the mount (%s) to answer", holder);
    if (*held)
        err = ask_socket(c, pfs_volume_dir_fd(volume_dir), request, timeout_s, reply);
    pfs_waiting_over();
    pfs_volume_dir_close(volume_dir);
    /* A mount that is ending, or has ended, doesn't answer: the volume is no longer mounted. */
    if (err == PFS_ENOENT && !pfs_volume_is_mounted(c->volume))
        *held = false;
    if (!*held)
        return 0;
    if (err == PFS_ECANCELED)
        return err;
    return err ? pfs_context(err, "%s is mounted (%s), but can't be asked", c->volume, holder)
               : pfs_api_take_error(reply);
}

int pfs_client_mounted(const char *path, char *holder, size_t size, bool *out)
{
    struct pfs_volume_dir *volume_dir;
    int err;

    *out = false;
    if (pfs_served_is_url(path))
        return 0;
    err = pfs_volume_dir_open(path, PFS_VOLUME_PEEK, 0, &volume_dir);
    if (err)
        return pfs_mounts_explain_no_volume(err, path);
    err = pfs_volume_dir_holder(volume_dir, holder, size);
    pfs_volume_dir_close(volume_dir);
    *out = !err;
    return err == PFS_ENOENT ? 0 : err;
}

/* --- this process ----------------------------------------------------------------------------- */

/* What a killed mount of a served volume leaves behind looks like a volume, but has only an old
 * catalog: answers from it would be wrong, and changes lost. */
static int open_own_node(const char *dir, bool writes, struct pfs_node **out)
{
    struct pfs_path url;

    if (pfs_served_dir_url(dir, url.s, sizeof(url.s)))
        return pfs_fail(PFS_ENOENT,
                        "the mount of %s has ended: mount it again, or ask the pageserver with "
                        "-V %s",
                        url.s, url.s);
    return pfs_node_open_dir(dir, NULL, NULL, writes, out);
}

/* The node is closed at once: only then is it known that a change was saved. */
static int ask_own_node(const struct pfs_client *c, const json_t *request, json_t **reply)
{
    struct pfs_node *node;
    int close_err, err = open_own_node(c->volume, pfs_request_changes(request), &node);

    if (err)
        return err;
    err = pfs_api_stream(node, NULL, request, c->list, reply);
    close_err = pfs_node_close(node);
    return close_err ? close_err : err;
}

static int ask_unmounted(const struct pfs_client *c, const json_t *request, json_t **reply)
{
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(request, "op"));
    const int err = pfs_operation_check(op, request);

    if (err)
        return err;
    if (op->unmounted)
        return op->unmounted(c->volume, request, *reply = json_object());
    if (op->place >= PFS_AT_DAEMON)
        return pfs_fail(PFS_ENOENT, "%s: no mount of this volume is running here", c->volume);
    return ask_own_node(c, request, reply);
}

int pfs_client_node(struct pfs_client *c, struct pfs_node **out)
{
    int err = 0;

    if (!c->node)
        err =
            c->served ? pfs_client_open_served_node(c) : open_own_node(c->volume, false, &c->node);
    *out = c->node;
    return err;
}

/* --- any way ---------------------------------------------------------------------------------- */

int pfs_client_open_found(char *found, struct pfs_client **out)
{
    struct pfs_client *c = found ? calloc(1, sizeof(*c)) : NULL;
    int err = 0;

    *out = NULL;
    if (!c) {
        free(found);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    pfs_mount_options_init(&c->opt);
    c->volume = found;
    if (pfs_served_is_url(found))
        err = pfs_client_connect(c);
    else
        (void)pfs_client_is_delegated(found, c->device);
    if (err)
        pfs_client_close(c);
    else
        *out = c;
    return err;
}

int pfs_client_open(const char *volume, struct pfs_client **out)
{
    char *found;
    const int err = pfs_find_volume(volume, &found);

    *out = NULL;
    return err ? err : pfs_client_open_found(found, out);
}

int pfs_client_open_served(const char *url, struct pfs_client **out)
{
    return pfs_client_open_found(strdup(url), out);
}

void pfs_client_close(struct pfs_client *c)
{
    if (!c)
        return;
    (void)pfs_node_close(c->node); /* nothing was written */
    pfs_served_volume_close(c->served);
    pfs_mount_options_release(&c->opt);
    free(c->volume);
    free(c);
}

const char *pfs_client_volume(const struct pfs_client *c)
{
    return c->volume;
}

/* A request that takes long. */
struct awaited {
    const char *volume, *op;
    struct pfs_client *asker; /* another client, since the first is busy */
};

/* A pfs_waiting_ask_fn. */
static bool ask_progress(void *ctx, char *what, size_t size)
{
    struct awaited *a = ctx;
    json_t *request = json_pack("{s:s, s:s}", "op", "progress", "of", a->op), *reply = NULL;
    const char *whom = pfs_served_is_url(a->volume) ? "the pageserver" : "the mount";
    int err = a->asker ? 0 : pfs_client_open_found(strdup(a->volume), &a->asker);

    if (!err)
        err = pfs_client_call(a->asker, request, PROGRESS_TIMEOUT_S, &reply);
    if (!err && pfs_arg_given(reply, "doing"))
        snprintf(what, size, "%s: %s", whom, pfs_json_string(reply, "doing"));
    else if (!err && pfs_arg_given(reply, "problem"))
        snprintf(what, size, "%s, which reports: %s", whom, pfs_json_string(reply, "problem"));
    else if (!err && a->asker->served)
        snprintf(what, size, "%s to answer", whom);
    json_decref(request);
    json_decref(reply);
    return !err;
}

static bool is_for_another_process(const struct pfs_client *c, const char *name)
{
    const struct pfs_operation *op = pfs_operation_find(name);

    return c->served ? !op || op->place != PFS_AT_READER : !c->node;
}

int pfs_client_call(struct pfs_client *c, const json_t *request, unsigned timeout_s, json_t **reply)
{
    struct awaited awaited = {.volume = c->volume, .op = pfs_json_string(request, "op")};
    /* Commands clean up with requests after a Ctrl-C, and must know the outcome of a change. */
    const unsigned ignored = pfs_cancel_ignore(c->list ? 0 : PFS_CANCEL_SIGNALS);
    bool held = true;
    int err;

    *reply = NULL;
    if (!timeout_s && !c->list && is_for_another_process(c, awaited.op))
        pfs_waiting_ask_by(ask_progress, &awaited);
    if (c->served)
        err = pfs_client_ask_served(c, request, timeout_s, reply);
    else if (c->node)
        err = pfs_api_stream(c->node, NULL, request, c->list, reply);
    else
        err = pfs_client_ask_holder(c, request, timeout_s, &held, reply);
    pfs_waiting_ask_by(NULL, NULL);
    pfs_client_close(awaited.asker);
    if (!err && !held)
        err = ask_unmounted(c, request, reply);
    pfs_cancel_restore(ignored);
    if (err) {
        json_decref(*reply);
        *reply = NULL;
    }
    return err;
}

int pfs_client_stream(struct pfs_client *c, const json_t *request, const struct pfs_api_list *list,
                      json_t **reply)
{
    int err;

    c->list = list;
    err = pfs_client_call(c, request, 0, reply);
    c->list = NULL;
    return err;
}

int pfs_client_call_op(struct pfs_client *c, const char *op, unsigned timeout_s, json_t **reply)
{
    json_t *request = json_pack("{s:s}", "op", op);
    const int err = pfs_client_call(c, request, timeout_s, reply);

    json_decref(request);
    return err;
}

static int open_for(const char *volume, const json_t *request, struct pfs_client **out)
{
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(request, "op"));
    char *found;
    int err;

    if (op && op->place == PFS_AT_PREFIX)
        return pfs_client_open_prefix(volume, out);
    if (!pfs_request_changes(request))
        return pfs_client_open(volume, out);
    *out = NULL;
    err = pfs_find_volume_to_change(volume, &found);
    return err ? err : pfs_client_open_found(found, out);
}

int pfs_client_ask(const char *volume, const json_t *request, json_t **reply)
{
    struct pfs_client *c;
    int err = open_for(volume, request, &c);

    *reply = NULL;
    if (c)
        err = pfs_client_call(c, request, 0, reply);
    pfs_client_close(c);
    return err;
}

int pfs_client_ask_new(const char *volume, json_t *request, json_t **reply)
{
    json_t *answer = NULL;
    const int err = request ? pfs_client_ask(volume, request, &answer)
                            : pfs_fail(PFS_EINVAL, "a name is not UTF-8, or memory ran out");

    json_decref(request);
    if (reply)
        *reply = answer;
    else
        json_decref(answer);
    return err;
}

bool pfs_client_field_is_refused(int err)
{
    return err == PFS_EACCES ||
           (err == PFS_EINVAL && pfs_err_reason(err) == PFS_REASON_UNKNOWN_FIELD);
}
