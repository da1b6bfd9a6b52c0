#include "base/options.h"

#include <assert.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/hide_secrets.h"
#include "base/human_text.h"
#include "base/program_version.h"
#include "base/settings.h"

/* What getopt_long() returns for long options. */
enum { LONG_VERSION = 256, LONG_FIRST_ROW };

/* --- values ----------------------------------------------------------------------------------- */

static int set_number(const struct pfs_option *o, const char *value)
{
    uint64_t n;

    if (pfs_parse_count(value, &n) || n < o->min || n > o->max)
        return pfs_fail(PFS_EINVAL, "'%s' is not a number from %" PRIu64 " to %" PRIu64, value,
                        o->min, o->max);
    *o->number = n;
    return 0;
}

static int add_text(const struct pfs_option *o, const char *value)
{
    uint64_t n = 0;

    while (o->texts[n])
        n++;
    if (n == o->max)
        return pfs_fail(PFS_EINVAL, "it is given more than %" PRIu64 " times", o->max);
    o->texts[n] = value;
    return 0;
}

int pfs_option_set(const struct pfs_option *o, const char *value)
{
    if (o->take)
        return o->take(o->ctx, value);
    if (o->flag) {
        *o->flag = true;
        return value ? pfs_settings_switch(value, o->flag) : 0;
    }
    assert(value);
    if (o->texts)
        return add_text(o, value);
    if (o->number)
        return set_number(o, value);
    if (o->size)
        return pfs_size_parse(value, 0, o->size);
    if (o->span)
        return pfs_parse_span(value, o->span);
    *o->text = value;
    return 0;
}

/* --- tables ----------------------------------------------------------------------------------- */

static bool is_row(const struct pfs_option *o)
{
    return o->name || o->letter;
}

/* A table in the form that getopt_long() takes. */
struct getopt_table {
    struct option longs[PFS_OPTIONS_MAX + 3];
    char letters[3 * PFS_OPTIONS_MAX + 3];
};

static void translate(const struct pfs_option *options, bool options_first, struct getopt_table *t)
{
    char *letter = stpcpy(t->letters, options_first ? "+h" : "h");
    struct option *next = t->longs;

    for (int i = 0; is_row(&options[i]); i++) {
        const struct pfs_option *o = &options[i];
        const bool has_value = !o->flag && !o->bare && !o->version;

        assert(i < PFS_OPTIONS_MAX);
        if (o->name)
            *next++ = (struct option){o->name, has_value ? required_argument : no_argument, NULL,
                                      LONG_FIRST_ROW + i};
        if (o->letter)
            *letter++ = o->letter;
        if (o->letter && has_value)
            *letter++ = ':';
        if (o->refused_letter)
            *letter++ = o->refused_letter;
    }
    *letter = '\0';
    *next++ = (struct option){"help", no_argument, NULL, 'h'};
    *next++ = (struct option){"version", no_argument, NULL, LONG_VERSION};
    *next = (struct option){0};
}

/* The row for a result of getopt_long(), or NULL. */
static const struct pfs_option *find_row(const struct pfs_option *options, int found)
{
    for (int i = 0; is_row(&options[i]); i++)
        if (found == LONG_FIRST_ROW + i || found == options[i].letter ||
            found == options[i].refused_letter)
            return &options[i];
    return NULL;
}

/* --- help ------------------------------------------------------------------------------------- */

enum { HELP_COLUMN = 26, HELP_WIDTH = 80 };

/* Print words from column `at` on, and continue at `indent` on further lines. */
static void print_wrapped(const char *text, int at, int indent)
{
    for (bool is_first = true; *text; is_first = false) {
        const int len = (int)strcspn(text, " \n");

        if (!is_first && (text[-1] == '\n' || at + 1 + len > HELP_WIDTH))
            at = printf("\n%*s", indent, "") - 1;
        else if (!is_first)
            at += printf(" ");
        at += printf("%.*s", len, text);
        text += len + (text[len] != '\0');
    }
    putchar('\n');
}

static void print_row(const struct pfs_option *o)
{
    int at = o->letter ? printf("  -%c%s", o->letter, o->name ? ", " : "") : printf("      ");

    if (o->name)
        at += printf("--%s", o->name);
    if (o->value)
        at += printf(" %s", o->value);
    if (at > HELP_COLUMN - 2)
        at = printf("\n") - 1;
    printf("%*s", HELP_COLUMN - at, "");
    print_wrapped(o->help, HELP_COLUMN, HELP_COLUMN);
}

static void print_help(const struct pfs_usage *usage, const struct pfs_option *options)
{
    printf("Usage: %s %s\n%s\n", usage->title, usage->synopsis, usage->help);
    for (const struct pfs_option *o = options; is_row(o); o++)
        if (o->help)
            print_row(o);
    puts("  -h, --help, --version\n");
    print_wrapped(usage->exit_codes ? usage->exit_codes
                                    : "0 done, 1 refused or failed, 2 wrong usage",
                  printf("Exit codes: "), 0);
}

/* --- the command line ------------------------------------------------------------------------- */

static int point_to_help(const struct pfs_usage *usage)
{
    fprintf(stderr, "Try '%s --help'.\n", usage->title);
    return usage->code;
}

int pfs_usage_error(const struct pfs_usage *usage, const char *fmt, ...)
{
    char text[2048];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    pfs_hide_secrets(text);
    fprintf(stderr, "%s: %s\n", usage->title, pfs_shown(text));
    return point_to_help(usage);
}

static int refuse(const struct pfs_usage *usage, const struct pfs_option *o, int err)
{
    if (err == PFS_ECANCELED) {
        fprintf(stderr, "%s: %s\n", usage->title, pfs_err_message());
        return EXIT_FAILURE;
    }
    if (o->take)
        return pfs_usage_error(usage, "%s", pfs_err_message());
    return o->name ? pfs_usage_error(usage, "--%s: %s", o->name, pfs_err_message())
                   : pfs_usage_error(usage, "-%c: %s", o->letter, pfs_err_message());
}

/* Whether the long option that getopt_long() has just returned was typed in full. */
static bool is_spelled_out(char **argv, const char *name)
{
    const char *typed = argv[optind - (optarg == argv[optind - 1] ? 2 : 1)];

    return strcspn(typed + strlen("--"), "=") == strlen(name);
}

int pfs_options_parse(const struct pfs_usage *usage, const struct pfs_option *options, int argc,
                      char **argv)
{
    struct getopt_table t;
    int found, long_index = -1, err;

    translate(options, usage->options_first, &t);
    optind = 0; /* forget any earlier command line */
    while ((found = getopt_long(argc, argv, t.letters, t.longs, &long_index)) != -1) {
        const struct pfs_option *o = find_row(options, found);

        if (found != '?' && long_index >= 0 && !is_spelled_out(argv, t.longs[long_index].name))
            return pfs_usage_error(usage, "options can't be abbreviated: write --%s",
                                   t.longs[long_index].name);
        long_index = -1; /* a letter doesn't set it */
        if (found == 'h') {
            print_help(usage, options);
            return EXIT_SUCCESS;
        }
        if (found == LONG_VERSION || (o && o->version)) {
            printf("%s %s\n", usage->program, PFS_VERSION);
            return EXIT_SUCCESS;
        }
        if (!o) /* getopt_long() has said what is wrong */
            return point_to_help(usage);
        if (found == o->refused_letter)
            return pfs_usage_error(usage,
                                   "-%c is refused here, since it is easy to mistake: if you mean "
                                   "--%s, write that",
                                   found, o->name);
        err = pfs_option_set(o, optarg);
        if (err)
            return refuse(usage, o, err);
    }
    return -1;
}
