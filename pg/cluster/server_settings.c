#include "pg/cluster/server_settings.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/notice.h"

int pfs_pg_settings_add(struct pfs_pg_settings *s, const char *fmt, ...)
{
    va_list ap;
    int len;

    if (s->n == PFS_PG_SETTINGS_MAX)
        return pfs_fail(PFS_EINVAL, "too many settings");
    va_start(ap, fmt);
    len = vasprintf(&s->all[s->n], fmt, ap);
    va_end(ap);
    if (len < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (pfs_path_check(s->all[s->n])) {
        free(s->all[s->n]);
        return pfs_context(PFS_ENAMETOOLONG, "a setting");
    }
    for (unsigned i = 0; i < s->n; i++) { /* say nothing twice: command lines are passed on */
        if (strcmp(s->all[i], s->all[s->n]) == 0) {
            free(s->all[i]);
            memmove(s->all + i, s->all + i + 1, (s->n - i) * sizeof(*s->all));
            return 0;
        }
    }
    s->n++;
    return 0;
}

int pfs_pg_settings_add_list(struct pfs_pg_settings *s, const char *const *list)
{
    int err = 0;

    for (; *list && !err; list++)
        err = pfs_pg_settings_add(s, "%s", *list);
    return err;
}

int pfs_pg_settings_append(struct pfs_pg_settings *s, const struct pfs_pg_settings *more)
{
    int err = 0;

    for (unsigned i = 0; i < more->n && !err; i++)
        err = pfs_pg_settings_add(s, "%s", more->all[i]);
    return err;
}

const char *pfs_pg_settings_find(const struct pfs_pg_settings *s, const char *name)
{
    const size_t len = strlen(name);

    for (unsigned i = s->n; i-- > 0;)
        if (strncasecmp(s->all[i], name, len) == 0 && s->all[i][len] == '=')
            return s->all[i] + len + 1;
    return NULL;
}

struct pfs_path pfs_pg_settings_missing(const struct pfs_pg_settings *settings,
                                        const struct pfs_pg_settings *other)
{
    struct pfs_path names = {""};

    for (unsigned i = 0; i < settings->n; i++) {
        const struct pfs_path name =
            pfs_path("%.*s", (int)strcspn(settings->all[i], "="), settings->all[i]);

        if (!pfs_pg_settings_find(other, name.s) &&
            pfs_pg_settings_find(settings, name.s) == settings->all[i] + strlen(name.s) + 1)
            names = pfs_path("%s%s%s", names.s, *names.s ? ", " : "", name.s);
    }
    return names;
}

json_t *pfs_pg_settings_to_json(const struct pfs_pg_settings *s)
{
    json_t *array = json_array();

    for (unsigned i = 0; i < s->n; i++)
        if (json_array_append_new(array, json_string(s->all[i])) != 0)
            pfs_notice("warning: --set %.*s isn't UTF-8, so it isn't kept for the next start",
                       (int)strcspn(s->all[i], "="), s->all[i]);
    return array;
}

int pfs_pg_settings_from_json(struct pfs_pg_settings *s, const json_t *array)
{
    int err = 0;

    for (size_t i = 0; !err && json_is_string(json_array_get(array, i)); i++)
        err = pfs_pg_settings_add(s, "%s", json_string_value(json_array_get(array, i)));
    return err;
}

void pfs_pg_settings_release(struct pfs_pg_settings *s)
{
    while (s->n > 0)
        free(s->all[--s->n]);
}
