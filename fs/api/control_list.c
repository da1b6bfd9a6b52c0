/* Parses a response from the control socket incrementally, for responses that contain a long list.
 * The sender (control_peer.c) gives each field and each element a line of its own, and only the
 * list's key is followed by a bare '['. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/cancel.h"
#include "fs/api/api.h"
#include "fs/api/control_client.h"

#define FIELDS_BYTES ((size_t)64 << 20) /* of what is not in the list */

struct lines {
    FILE *file;
    char *line;
    size_t size;
    ssize_t len;
};

static int cut_short(void)
{
    return pfs_fail(PFS_EIO, "the running mount's answer is incomplete");
}

static bool next_line(struct lines *in)
{
    in->len = getline(&in->line, &in->size, in->file);
    return in->len > 0 && in->line[in->len - 1] == '\n';
}

/* Parse the text so far, followed by `end`, and empty it. */
static int parse(struct pfs_buf *text, const char *end, json_t **out)
{
    const int err = pfs_buf_add(text, end, strlen(end));

    *out = err ? NULL : json_loadb((const char *)text->data, text->len, 0, NULL);
    text->len = 0;
    return err || json_is_object(*out) ? err : cut_short();
}

/* The text has the fields before the list, and the line is that of its key. */
static int read_list(struct lines *in, struct pfs_buf *text, const struct pfs_api_list *list)
{
    char key[64] = "";
    json_t *head;
    int err = parse(text, "]}", &head);

    if (!err && (sscanf(in->line, " \"%63[^\"]", key) != 1 || json_object_del(head, key) != 0))
        err = cut_short();
    if (!err)
        err = list->begin(list->ctx, head, key);
    json_decref(head);
    while (!err && !(err = pfs_canceled())) {
        json_t *element;

        if (!next_line(in))
            return cut_short();
        if (strncmp(in->line, "  ]", 3) == 0)
            return pfs_buf_add(text, "{", 1);
        element = json_loadb(in->line, (size_t)in->len, JSON_DISABLE_EOF_CHECK, NULL);
        err = element ? list->add(list->ctx, element) : cut_short();
    }
    return err;
}

int pfs_control_answer_list(int fd, const struct pfs_api_list *list, json_t **reply)
{
    struct lines in = {.file = fdopen(fd, "r")};
    struct pfs_buf text;
    int err = 0;

    *reply = NULL;
    if (!in.file) {
        err = pfs_fail_errno(errno, "the running mount's answer");
        close(fd);
        return err;
    }
    pfs_buf_init(&text, FIELDS_BYTES);
    while (!err && next_line(&in)) {
        err = pfs_buf_add(&text, in.line, (size_t)in.len);
        if (!err && in.len > 5 && strcmp(in.line + in.len - 5, "\": [\n") == 0)
            err = read_list(&in, &text, list);
    }
    if (!err && (err = parse(&text, "", reply))) {
        json_decref(*reply);
        *reply = NULL;
    }
    pfs_buf_release(&text);
    free(in.line);
    fclose(in.file);
    return err && pfs_canceled() ? PFS_ECANCELED : err;
}
