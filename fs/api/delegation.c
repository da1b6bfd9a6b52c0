#include "fs/api/delegation.h"

#include <assert.h>
#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

struct user {
    char name[PFS_USER_NAME_MAX + 1];
    unsigned n_groups;
    gid_t groups[NGROUPS_MAX + 1];
    char scratch[1 << 20]; /* for the names of all members of a group */
};

static void set_name(struct user *u, uid_t uid)
{
    struct passwd entry, *found;

    if (getpwuid_r(uid, &entry, u->scratch, sizeof(u->scratch), &found) != 0 || !found ||
        snprintf(u->name, sizeof(u->name), "%s", found->pw_name) > PFS_USER_NAME_MAX)
        snprintf(u->name, sizeof(u->name), "%u", uid);
}

static int identify(int fd, struct user *u)
{
    socklen_t cred_len = sizeof(struct ucred), len = NGROUPS_MAX * sizeof(gid_t);
    struct ucred cred;

    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &cred, &cred_len) != 0 ||
        getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, u->groups, &len) != 0)
        return pfs_fail_errno(errno, "identifying the caller");
    u->n_groups = len / sizeof(gid_t);
    u->groups[u->n_groups++] = cred.gid;
    set_name(u, cred.uid);
    return 0;
}

static bool is_in(const struct user *u, gid_t gid)
{
    for (unsigned i = 0; i < u->n_groups; i++)
        if (u->groups[i] == gid)
            return true;
    return false;
}

static bool is_member(struct user *u, const char *group)
{
    struct group entry, *found;

    return getgrnam_r(group, &entry, u->scratch, sizeof(u->scratch), &found) == 0 && found &&
           is_in(u, found->gr_gid);
}

/* Describe the user as principal.h says, with those of its groups that have a grant. */
static json_t *identity_of(struct pfs_node *node, struct user *u)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    json_t *groups = json_array();
    int rights = 0;
    struct stat st;

    if (fstat(pfs_volume_dir_fd(node->volume_dir), &st) == 0 && st.st_mode & S_IWGRP &&
        is_in(u, st.st_gid))
        rights = PFS_GRANT_USUAL;
    for (const struct pfs_user_grant *g = c->grants.at; g < c->grants.at + c->grants.n; g++)
        if (*g->who == '@' && is_member(u, g->who + 1))
            json_array_append_new(groups, json_string(g->who));
    pfs_volume_catalog_put(node->volume, c);
    return json_pack("{s:o, s:o, s:i}", "user", pfs_json_text(u->name), "groups", groups, "rights",
                     rights);
}

int pfs_delegation_identify(struct pfs_node *node, int fd, struct pfs_user *out)
{
    struct user *u = malloc(sizeof(*u));
    json_t *identity = NULL;
    int err = u ? identify(fd, u) : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err) /* a grant may just have been given or revoked on another machine */
        err = pfs_served_volume_refresh(node->served, node->volume);
    if (u && !err) {
        identity = identity_of(node, u);
        err = identity ? pfs_principal_user(node, identity, out)
                       : pfs_fail(PFS_ENOMEM, "out of memory");
    }
    if (err)
        json_decref(identity);
    else
        out->identity = identity;
    free(u);
    return err;
}

unsigned pfs_delegation_rights(struct pfs_node *node, uid_t uid, const gid_t *groups,
                               unsigned n_groups)
{
    struct user *u = malloc(sizeof(*u));
    struct pfs_user granted;
    json_t *identity;

    assert(n_groups <= NGROUPS_MAX + 1);
    if (!u)
        return 0;
    set_name(u, uid);
    u->n_groups = n_groups;
    memcpy(u->groups, groups, n_groups * sizeof(gid_t));
    identity = identity_of(node, u);
    if (pfs_principal_user(node, identity, &granted))
        granted.rights = 0;
    json_decref(identity);
    free(u);
    return granted.rights;
}
