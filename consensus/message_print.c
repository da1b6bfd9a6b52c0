/* Prints messages as one line each, for traces and logs. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "consensus/message.h"

struct line {
    char *text;
    size_t size, len;
};

static void add(struct line *line, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

static void add(struct line *line, const char *fmt, ...)
{
    va_list ap;
    int n;

    if (line->len + 1 >= line->size)
        return;
    va_start(ap, fmt);
    n = vsnprintf(line->text + line->len, line->size - line->len, fmt, ap);
    va_end(ap);
    if (n > 0)
        line->len += (size_t)n < line->size - line->len ? (size_t)n : line->size - line->len - 1;
}

static void add_members(struct line *line, const struct pfs_members *members)
{
    for (unsigned i = 0; i < members->n; i++) {
        struct pfs_peer_id node = members->at[i].node;

        add(line, "%s%" PRIu64, i ? "," : "", node.id);
        if (node.incarnation != 1)
            add(line, "'%" PRIu64, node.incarnation);
    }
}

static void add_config(struct line *line, const struct pfs_config *config)
{
    add(line, "%" PRIu64 ".%" PRIu64 "[", config->term, config->generation);
    add_members(line, &config->now);
    if (pfs_config_joint(config)) {
        add(line, " -> ");
        add_members(line, &config->next);
    }
    add(line, "]");
}

void pfs_config_print(const struct pfs_config *config, char *text, size_t size)
{
    struct line line = {text, size, 0};

    text[0] = 0;
    add_config(&line, config);
}

static void add_history(struct line *line, const struct pfs_terms *history)
{
    add(line, " history=[");
    for (unsigned i = 0; i < history->n; i++)
        add(line, "%s%" PRIu64 "@%s", i ? " " : "", history->at[i].term,
            pfs_lsn_print(history->at[i].lsn).s);
    add(line, "]");
}

static void add_numbers(struct line *line, const struct pfs_message *m, uint32_t fields)
{
    static const char *const names[PFS_FIELD_NUMBERS] = {
        [PFS_FIELD_FIRST] = "first", [PFS_FIELD_TRIM] = "trim", [PFS_FIELD_COMMIT] = "commit",
        [PFS_FIELD_BEGIN] = "begin", [PFS_FIELD_END] = "end",   [PFS_FIELD_WRITE] = "write",
        [PFS_FIELD_FLUSH] = "flush",
    };
    struct pfs_message copy = *m;

    for (unsigned f = 0; f < PFS_FIELD_NUMBERS; f++)
        if (names[f] && fields & UINT32_C(1) << f)
            add(line, " %s=%s", names[f],
                pfs_lsn_print(*pfs_message_number(&copy, (enum pfs_message_field)f)).s);
}

void pfs_message_print(const struct pfs_message *m, char text[PFS_MESSAGE_STR_MAX])
{
    struct line line = {text, PFS_MESSAGE_STR_MAX, 0};
    uint32_t fields = pfs_message_fields(m->type);

    text[0] = 0;
    add(&line, "%s term=%" PRIu64, pfs_message_name(m->type), m->term);
    if (fields & UINT32_C(1) << PFS_FIELD_OWN_TERM)
        add(&line, " own=%" PRIu64, m->own_term);
    if (m->flags & PFS_MSG_GRANTED)
        add(&line, " granted");
    if (m->flags & PFS_MSG_ADOPTED)
        add(&line, " adopted");
    if (m->flags & PFS_MSG_MISFIT)
        add(&line, " misfit");
    if (m->flags & PFS_MSG_WRITTEN)
        add(&line, " written");
    if (m->flags & PFS_MSG_UNSURE)
        add(&line, " unsure");
    if (fields & UINT32_C(1) << PFS_FIELD_GENERATION)
        add(&line, " config=%" PRIu64 ".%" PRIu64, m->config_term, m->generation);
    if (fields & UINT32_C(1) << PFS_FIELD_CONFIG && m->config) {
        add(&line, " config=");
        add_config(&line, m->config);
    }
    add_numbers(&line, m, fields);
    if (fields & UINT32_C(1) << PFS_FIELD_HISTORY && m->history)
        add_history(&line, m->history);
    if (m->type == PFS_MSG_REFUSED)
        add(&line, " leader=%" PRIu64 " (%s)", m->leader, pfs_refusal_text(m->reason));
}
