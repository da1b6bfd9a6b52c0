#include "pg/server/grant_login.h"

#include <endian.h>
#include <errno.h>
#include <grp.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/json.h"
#include "fs/client/client.h"
#include "pg/server/hba_rules.h"
#include "pg/server/listening.h"
#include "pg/server/owner.h"
#include "pg/server/roles.h"

#define RULES    "pagefs-grant.hba"
#define ACL_NAME "system.posix_acl_access"
/* Postgres takes a dash for an underscore. This spelling tells our setting from the user's. */
#define OUR_SETTING "hba-file"

/* --- who is admitted -------------------------------------------------------------------------- */

static void add_id(struct pfs_pg_guests *g, bool is_group, uint32_t id)
{
    if (g->n < PFS_PG_GUESTS_MAX) {
        g->all[g->n].is_group = is_group;
        g->all[g->n++].id = id;
    }
}

/* who: "@GROUP", a user's name, or the number of a user without one. */
static void add_guest(struct pfs_pg_guests *g, const char *who, json_t *peers)
{
    const struct group *group = *who == '@' ? getgrnam(who + 1) : NULL;
    const struct passwd *user = *who == '@' ? NULL : getpwnam(who);

    if (group) {
        add_id(g, true, group->gr_gid);
    } else if (user) {
        add_id(g, false, user->pw_uid);
        json_array_append_new(peers, json_string_nocheck(who));
    } else if (*who && !who[strspn(who, "0123456789")]) {
        add_id(g, false, (uint32_t)strtoul(who, NULL, 10));
    }
}

static int add_grantees(const struct pfs_pg_place *p, struct pfs_pg_guests *g, json_t *peers)
{
    json_t *reply = NULL;
    const int err = pfs_client_ask_new(p->volume, json_pack("{s:s}", "op", "allow"), &reply);
    const json_t *grant;
    struct stat st;
    size_t i;

    if (stat(p->volume, &st) == 0 && st.st_mode & S_IWGRP)
        add_id(g, true, st.st_gid);
    json_array_foreach(json_object_get(reply, "grants"), i,
                       grant) if (strstr(pfs_json_string(grant, "rights"), "start"))
        add_guest(g, pfs_json_string(grant, "who"), peers);
    json_decref(reply);
    return err;
}

static bool has_name(const json_t *names, const char *name)
{
    for (size_t i = 0; i < json_array_size(names); i++)
        if (strcmp(json_string_value(json_array_get(names, i)), name) == 0)
            return true;
    return false;
}

/* Users who can only log in by "peer" keep that rule. Returns whether any has become a guest. */
static bool add_peers(const struct pfs_pg_cluster *c, bool admit, struct pfs_pg_guests *g,
                      json_t *peers)
{
    json_t *roles = pfs_pg_roles_without_password(c);
    const unsigned before = g->n;

    for (size_t i = 0; i < json_array_size(roles); i++) {
        const char *name = json_string_value(json_array_get(roles, i));

        if (has_name(peers, name) || !getpwnam(name))
            continue;
        if (admit)
            add_guest(g, name, peers);
        else
            json_array_append(peers, json_array_get(roles, i));
    }
    json_decref(roles);
    return g->n > before;
}

/* --- before the start ------------------------------------------------------------------------- */

/* Whether the sockets are open to everybody as they are configured, and can be given an ACL. */
static bool can_admit(const struct pfs_pg_cluster *c, struct pfs_path *dirs)
{
    const char *list = dirs->s;
    struct pfs_path dir;
    char mode[16];
    bool any = false;

    if (pfs_pg_cluster_setting(c, "unix_socket_permissions", mode, sizeof(mode)) ||
        !(strtoul(mode, NULL, 0) & S_IWOTH) ||
        pfs_pg_cluster_setting(c, "unix_socket_directories", dirs->s, sizeof(dirs->s)))
        return false;
    for (; pfs_pg_list_next(&list, &dir); any = true)
        if (*dir.s != '/' || (getxattr(dir.s, ACL_NAME, NULL, 0) < 0 && errno != ENODATA))
            return false;
    return any;
}

static int make_rules(const struct pfs_pg_place *p, const json_t *branch,
                      const struct pfs_pg_cluster *c, const char *hba, struct pfs_pg_guests *g,
                      struct pfs_pg_hba_rewrite *h)
{
    json_t *peers = json_pack("[s, o]", "root", json_string_nocheck(c->user));
    int err;

    add_guest(g, pfs_json_string(branch, "owner"), peers);
    err = add_grantees(p, g, peers);
    h->loopback_only = add_peers(c, json_is_false(json_object_get(branch, "of_past")), g, peers);
    h->peers = peers;
    pfs_pg_owner_begin(c);
    if (!err)
        err = pfs_pg_hba_rewrite(hba, h);
    pfs_pg_owner_end();
    json_decref(peers);
    return err;
}

int pfs_pg_grant_prepare(const struct pfs_pg_place *p, const char *branch, bool by_grant,
                         struct pfs_pg_options *o, struct pfs_pg_guests *out)
{
    const bool again = pfs_pg_settings_find(&o->settings, OUR_SETTING) != NULL;
    struct pfs_pg_hba_rewrite h = {0};
    struct pfs_path root, hba, dirs;
    struct pfs_pg_cluster c;
    int err;

    *out = (struct pfs_pg_guests){0};
    if (!by_grant && !again)
        return 0;
    if ((err = pfs_pg_place_check_quota(p, branch)) ||
        (err = pfs_pg_place_cluster(p, branch, o, &root, &c)) ||
        (err = pfs_pg_cluster_find_config(&c, &o->settings, true)))
        return err;
    /* A copy without a configuration gets one at its start, which also reports a broken one. */
    if (pfs_pg_cluster_setting(&c, "hba_file", hba.s, sizeof(hba.s)) ||
        (access(hba.s, F_OK) != 0 && errno == ENOENT))
        return 0;
    err = make_rules(p, pfs_pg_place_branch(p, branch), &c, hba.s, out, &h);
    if (!err && (h.adds_logins || again) && can_admit(&c, &dirs)) {
        out->socket_dirs = dirs;
        if (!(err = pfs_pg_replace_as_owner(&c, RULES, h.text)) &&
            !(err = pfs_pg_settings_add(&o->settings, "unix_socket_permissions=0700")))
            err = pfs_pg_settings_add(&o->settings, OUR_SETTING "=%s/" RULES, c.data);
    }
    free(h.text);
    return err;
}

/* --- after it --------------------------------------------------------------------------------- */

struct acl {
    struct posix_acl_xattr_header header;
    struct posix_acl_xattr_entry entries[PFS_PG_GUESTS_MAX + 4];
};

static struct posix_acl_xattr_entry entry(uint16_t tag, bool admitted, uint32_t id)
{
    return (struct posix_acl_xattr_entry){
        htole16(tag), htole16(admitted ? ACL_READ | ACL_WRITE : 0), htole32(id)};
}

/* Returns its size. The kernel wants the entries in the order of their tags. */
static size_t make_acl(const struct pfs_pg_guests *g, struct acl *acl)
{
    unsigned n = 0;

    acl->header.a_version = htole32(POSIX_ACL_XATTR_VERSION);
    acl->entries[n++] = entry(ACL_USER_OBJ, true, 0);
    for (unsigned i = 0; i < g->n; i++)
        if (!g->all[i].is_group)
            acl->entries[n++] = entry(ACL_USER, true, g->all[i].id);
    acl->entries[n++] = entry(ACL_GROUP_OBJ, false, 0);
    for (unsigned i = 0; i < g->n; i++)
        if (g->all[i].is_group)
            acl->entries[n++] = entry(ACL_GROUP, true, g->all[i].id);
    acl->entries[n++] = entry(ACL_MASK, true, 0);
    acl->entries[n++] = entry(ACL_OTHER, false, 0);
    return sizeof(acl->header) + n * sizeof(*acl->entries);
}

int pfs_pg_grant_admit(const struct pfs_pg_guests *guests, const struct pfs_pg_cluster *c,
                       const struct pfs_pg_server *server)
{
    const char *list = guests->socket_dirs.s;
    struct acl acl;
    const size_t size = make_acl(guests, &acl);
    int err = 0;

    pfs_pg_owner_begin(c);
    for (struct pfs_path dir; !err && pfs_pg_list_next(&list, &dir);) {
        const struct pfs_path path = pfs_path("%s/.s.PGSQL.%u", dir.s, server->port);

        if (lsetxattr(path.s, ACL_NAME, &acl, size, 0) != 0)
            err = pfs_fail_errno(errno, "the server runs, but only its owner can reach %s", path.s);
    }
    pfs_pg_owner_end();
    return err;
}
