#include "base/consent.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/human_text.h"
#include "base/notice.h"
#include "base/path.h"

static bool is_listed(const char *list, const char *name)
{
    return *name && strstr(pfs_path(",%s,", list).s, pfs_path(",%s,", name).s);
}

static void add_once(char list[PFS_CONSENT_LIST_MAX], const char *name)
{
    const size_t len = strlen(list);

    if (!is_listed(list, name))
        snprintf(list + len, PFS_CONSENT_LIST_MAX - len, "%s%s", len ? "," : "", name);
}

int pfs_consent_give(void *consent, const char *list)
{
    struct pfs_consent *c = consent;
    struct pfs_path names = pfs_path("%s", list ? list : "");
    char *rest = NULL;

    assert(strlen(c->names) < PFS_CONSENT_LIST_MAX); /* so every subset fits */
    for (const char *name = strtok_r(names.s, ", ", &rest); name;
         name = strtok_r(NULL, ", ", &rest)) {
        if (!is_listed(c->names, name))
            return pfs_fail(PFS_EINVAL, "'%s' isn't one of the obstacles that --ignore accepts: %s",
                            pfs_shown(name), c->names);
        add_once(c->given, name);
    }
    return 0;
}

bool pfs_consent_has(const struct pfs_consent *consent, const char *name)
{
    assert(!consent || is_listed(consent->names, name));
    return consent && is_listed(consent->given, name);
}

void pfs_consent_report(struct pfs_consent *consent, const char *name, const char *fmt, ...)
{
    const bool is_accepted = pfs_consent_has(consent, name);
    struct pfs_path text;
    va_list args;

    va_start(args, fmt);
    vsnprintf(text.s, sizeof text.s, fmt, args);
    va_end(args);
    pfs_notice("%s (%s): %s", is_accepted ? "ignored" : "obstacle", name, pfs_shown(text.s));
    if (!is_accepted)
        add_once(consent->missing, name);
}

int pfs_consent_check(const struct pfs_consent *consent)
{
    if (!*consent->missing)
        return 0;
    return pfs_fail(PFS_EPERM, "remove the obstacles above, or accept them with --ignore %s",
                    consent->missing);
}

int pfs_consent_require(const struct pfs_consent *consent, const char *name, const char *fmt, ...)
{
    struct pfs_path text;
    va_list args;

    va_start(args, fmt);
    vsnprintf(text.s, sizeof text.s, fmt, args);
    va_end(args);
    if (!consent)
        return pfs_fail(PFS_EPERM, "%s", text.s);
    if (!pfs_consent_has(consent, name))
        return pfs_fail(PFS_EPERM, "%s. To go on all the same, add --ignore %s", text.s, name);
    pfs_notice("ignored (%s): %s", name, pfs_shown(text.s));
    return 0;
}
