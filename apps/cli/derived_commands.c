/* Generates a command for each operation whose definition (its row; see fs/api/operation.h) has a
 * summary. The command's name, operands, options, help and output are all derived from that
 * definition. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/op_command.h"
#include "apps/cli/table.h"

#define DERIVED_MAX 64

struct word {
    char s[48];
};

/* A name as people see it: without a unit, with blanks for dots, and `between` for underscores. */
static struct word spell(const char *name, char between, bool capitals)
{
    const char *unit = strrchr(name, '_');
    const bool has_unit = unit && (strcmp(unit, "_ns") == 0 || strcmp(unit, "_bytes") == 0);
    struct word w;

    snprintf(w.s, sizeof(w.s), "%.*s", (int)(has_unit ? (size_t)(unit - name) : strlen(name)),
             name);
    for (char *c = w.s; *c; c++)
        *c = (char)(*c == '.' ? ' ' : *c == '_' ? between : capitals ? toupper(*c) : *c);
    return w;
}

/* --- output ----------------------------------------------------------------------------------- */

static void add_cell(struct cmd_table *t, const char *field, const json_t *value)
{
    const char *unit = strrchr(field, '_');
    char *text;

    if (json_is_integer(value) && unit && strcmp(unit, "_bytes") == 0) {
        cmd_table_bytes(t, (uint64_t)json_integer_value(value));
    } else if (!value || json_is_string(value) || json_is_null(value)) {
        cmd_table_text(t, json_string_value(value));
    } else {
        text = json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT);
        cmd_table_text(t, text);
        free(text);
    }
}

/* The first element's fields are the columns. */
static void print_table(const json_t *list, bool script)
{
    const char *fields[CMD_COLUMNS_MAX], *titles[CMD_COLUMNS_MAX + 1] = {0}, *field;
    struct word words[CMD_COLUMNS_MAX];
    struct cmd_table t;
    unsigned n = 0;
    json_t *value;

    json_object_foreach(json_array_get(list, 0), field, value) {
        if (n == CMD_COLUMNS_MAX)
            break;
        fields[n] = field;
        words[n] = spell(field, ' ', true);
        titles[n] = words[n].s;
        n++;
    }
    cmd_table_init(&t, script, titles);
    for (size_t i = 0; i < json_array_size(list); i++)
        for (unsigned k = 0; k < n; k++)
            add_cell(&t, fields[k], json_object_get(json_array_get(list, i), fields[k]));
    cmd_table_print(&t);
}

/* Each list of objects is a table, and all other fields are one more. */
static void print_any(const struct cmd_output *o)
{
    json_t *others = json_object(), *rows = json_pack("[o]", others), *value;
    const char *field;

    json_object_foreach((json_t *)(uintptr_t)o->reply, field, value) {
        if (json_is_object(json_array_get(value, 0)))
            print_table(value, o->script);
        else
            json_object_set(others, field, value);
    }
    print_table(rows, o->script);
    json_decref(rows);
}

/* --- commands --------------------------------------------------------------------------------- */

struct derived {
    struct cmd cmd;
    struct cmd_op op;
    struct word name, options[PFS_FIELDS_MAX];
    struct pfs_path usage, help;
};

static void derive(const struct pfs_operation *row, struct derived *d)
{
    static const char *const values[] = {
        [PFS_FIELD_TEXT] = "TEXT", [PFS_FIELD_POINT] = "POINT", [PFS_FIELD_BOOL] = NULL,
        [PFS_FIELD_ANY] = "TEXT",  [PFS_FIELD_COUNT] = "N",     [PFS_FIELD_BYTES] = "SIZE",
        [PFS_FIELD_SPAN] = "SPAN", [PFS_FIELD_EXPIRY] = "WHEN"};
    unsigned operands = 0, options = 0;

    d->name = spell(row->name, '-', false);
    d->op = (struct cmd_op){.op = row->name, .table = true, .print = print_any};
    d->help = pfs_path("%c%s.\n", toupper(*row->summary), row->summary + 1);
    for (const struct pfs_field *f = row->fields; f->name; f++) {
        const struct word typed = spell(f->name, '-', f->required);
        const char *what = f->what ? f->what : "";

        if (f->required) {
            d->op.operands[operands++] = f->name;
            d->usage = pfs_path("%s%s ", d->usage.s, typed.s);
            d->help = pfs_path("%s  %-22s  %s\n", d->help.s, typed.s, what);
        } else {
            d->options[options] = typed;
            d->op.options[options] = (struct pfs_option){d->options[options].s, 0, values[f->type],
                                                         what, .field = f->name};
            options++;
        }
    }
    d->usage = pfs_path("%s[OPTION...]", d->usage.s);
    d->cmd = (struct cmd){.name = d->name.s,
                          .summary = row->summary,
                          .usage = d->usage.s,
                          .help = d->help.s,
                          .takes_url = true,
                          .run = cmd_op_run,
                          .op = &d->op};
}

const struct cmd *cmd_derived(unsigned number)
{
    static struct derived all[DERIVED_MAX];
    const struct pfs_operation *row;
    unsigned n = 0;

    for (unsigned i = 0; (row = pfs_operation_at(i)) && n < DERIVED_MAX; i++) {
        if (!row->summary || n++ < number)
            continue;
        if (!all[number].cmd.name)
            derive(row, &all[number]);
        return &all[number].cmd;
    }
    return NULL;
}
