#include "pg/config/prerequisites.h"
#include "pg/config/cluster_config.h"

#include <fnmatch.h>
#include <locale.h>
#include <string.h>

/* How Debian and PGDG name most of their packages. */
static struct pfs_path package_of(const struct pfs_pg_cluster *c, const char *name)
{
    struct pfs_path package =
        pfs_path("postgresql-%s-%s", c->version, name + (strncmp(name, "pg_", 3) == 0 ? 3 : 0));

    for (char *at = package.s; (at = strchr(at, '_'));)
        *at = '-';
    return package;
}

int pfs_pg_check_libraries(const struct pfs_pg_cluster *c, const char *list)
{
    struct pfs_path names = pfs_path("%s", list), dir, path;
    char *rest;

    if (!*list || pfs_pg_cluster_ask(c, dir.s, sizeof(dir.s), "pg_config", "--pkglibdir", NULL) ||
        !pfs_exists(dir.s, "plpgsql.so"))
        return 0;
    for (const char *name = strtok_r(names.s, ", \"", &rest); name;
         name = strtok_r(NULL, ", \"", &rest)) {
        if (strpbrk(name, "/.") || pfs_exists(dir.s, pfs_path("%s.so", name).s))
            continue;
        if (pfs_pg_cluster_setting(c, "dynamic_library_path", path.s, sizeof(path.s)) ||
            strcmp(path.s, "$libdir") != 0)
            return 0;
        return pfs_fail(
            PFS_ENOENT,
            "shared_preload_libraries names %s, which isn't installed here: install its package "
            "(probably %s), or give --set shared_preload_libraries= without it",
            name, package_of(c, name).s);
    }
    return 0;
}

int pfs_pg_check_extension_names(const struct pfs_pg_cluster *c, json_t *names, bool can_exclude)
{
    struct pfs_path dir, missing = {""}, packages = {""};

    if (pfs_pg_cluster_ask(c, dir.s, sizeof(dir.s), "pg_config", "--sharedir", NULL) ||
        !pfs_exists(dir.s, "extension/plpgsql.control"))
        return 0;
    for (void *at = json_object_iter(names); at; at = json_object_iter_next(names, at)) {
        const char *name = json_object_iter_key(at);

        if (pfs_exists(dir.s, pfs_path("extension/%s.control", name).s))
            continue;
        missing = pfs_path("%s,%s", missing.s, name);
        packages = pfs_path("%s %s", packages.s, package_of(c, name).s);
    }
    if (!*missing.s)
        return 0;
    return pfs_fail(PFS_ENOENT,
                    strchr(missing.s + 1, ',')
                        ? "the source uses the extensions %s, which aren't installed here: install "
                          "their packages (probably%s)%s%s"
                        : "the source uses the extension %s, which isn't installed here: install "
                          "its package (probably%s)%s%s",
                    missing.s + 1, packages.s, can_exclude ? ", or give --exclude-extension " : "",
                    can_exclude ? missing.s + 1 : "");
}

int pfs_pg_check_extensions(const struct pfs_pg_cluster *c, struct pfs_pg_session *source,
                            const char *excluded)
{
    json_t *names = json_object();
    int err = pfs_pg_sql(
        source, "select extname from pg_extension where extname <> all (string_to_array($1, ','))",
        excluded ? excluded : "", NULL, 0);

    for (int i = 0; !err && i < pfs_pg_sql_rows(source); i++)
        json_object_set_new(names, pfs_pg_sql_value(source, i, 0), json_true());
    if (!err)
        err = pfs_pg_check_extension_names(c, names, excluded != NULL);
    json_decref(names);
    return err;
}

bool pfs_pg_has_locale(const char *name)
{
    const locale_t locale = newlocale(LC_COLLATE_MASK | LC_CTYPE_MASK, name, (locale_t)0);

    if (!locale)
        return false;
    freelocale(locale);
    return true;
}

/* The C library's names are like de_DE.UTF-8. Windows has German_Germany.1252 or de-DE, and macOS
 * also plain UTF-8. */
int pfs_pg_lacks_locale(const char *name, bool can_replace)
{
    const bool is_packaged =
        fnmatch("[a-z][a-z]?([a-z])_[A-Z][A-Z]?([.@]*)", name, FNM_EXTMATCH) == 0;

    if (is_packaged)
        return pfs_fail(PFS_ENOENT,
                        "the source uses the locale %s, which this machine lacks: install the "
                        "package locales-all%s",
                        name,
                        can_replace ? ", or give --locale C.UTF-8, which sorts differently" : "");
    return pfs_fail(PFS_ENOENT,
                    "the source uses the locale %s, which Linux doesn't have: %s --locale C.UTF-8, "
                    "or another that `locale -a` lists; text may then sort differently",
                    name,
                    can_replace ? "give" : "load a dump of it with `pagefs import`, and give");
}

int pfs_pg_check_locales(struct pfs_pg_session *source, bool of_all)
{
    const int err = pfs_pg_sql(source,
                               "select distinct unnest(array[datcollate, datctype]) from "
                               "pg_database where $1::bool or datname = current_database()",
                               of_all ? "true" : "false", NULL, 0);

    for (int i = 0; !err && i < pfs_pg_sql_rows(source); i++) {
        const char *name = pfs_pg_sql_value(source, i, 0);

        if (!pfs_pg_has_locale(name))
            return pfs_pg_lacks_locale(name, false);
    }
    return err;
}
