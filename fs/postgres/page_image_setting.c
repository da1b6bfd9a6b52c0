#include "fs/postgres/page_image_setting.h"

#include <assert.h>
#include <ctype.h>
#include <string.h>

#define NAME "full_page_writes"

/* Postgres ignores case, and on a command line it takes a dash for an underscore. */
static bool begins_with_name(const char *text)
{
    for (const char *c = NAME; *c; c++, text++)
        if (tolower((unsigned char)*text) != *c && !(*c == '_' && *text == '-'))
            return false;
    return *text && strchr(" \t=", *text);
}

/* As in Postgres' parse_bool(), any unique beginning of off, false or no means off, and so does
 * 0. */
static struct pfs_image_setting value_after(const char *text, const char *name)
{
    const char *value = name + strlen(NAME) + strspn(name + strlen(NAME), " \t=");
    const char *word = value + (*value == '\'');

    return (struct pfs_image_setting){.at = (size_t)(value - text),
                                      .len = strcspn(value, " \t\r\n#\""),
                                      .is_off = strncasecmp(word, "of", 2) == 0 ||
                                                (*word && strchr("fFnN0", *word))};
}

struct pfs_image_setting pfs_image_setting_in_file(const char *text)
{
    struct pfs_image_setting last = {0};

    for (const char *line = text; *line; line += strcspn(line, "\n")) {
        line += strspn(line, " \t\r\n");
        if (begins_with_name(line))
            last = value_after(text, line);
    }
    return last;
}

/* Each argument is in double quotes: "-c" "NAME=VALUE", "-cNAME=VALUE" or "--NAME=VALUE". */
struct pfs_image_setting pfs_image_setting_in_command(const char *text)
{
    struct pfs_image_setting last = {0};

    for (const char *at = text; (at = strchr(at, '"'));) {
        at++;
        if (strncmp(at, "--", 2) == 0 || strncmp(at, "-c", 2) == 0)
            at += 2;
        if (begins_with_name(at))
            last = value_after(text, at);
    }
    return last;
}

void pfs_image_setting_turn_on(char *text, const struct pfs_image_setting *value)
{
    const char *on = value->len >= strlen("'on'") ? "'on'" : value->len > 1 ? "on" : "1";

    assert(value->len > 0);
    for (size_t i = 0; i < value->len; i++)
        text[value->at + i] = *on ? *on++ : ' ';
}
