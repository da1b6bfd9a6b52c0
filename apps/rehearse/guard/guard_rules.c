#include "apps/rehearse/guard/guard_rules.h"

#include <string.h>

#include "apps/rehearse/guard/server_names.h"

enum { DNS_PORT = 53, DOCKER_PORT = 2375, DOCKER_TLS_PORT = 2376 };

static bool is_usual_port(unsigned port)
{
    static const unsigned ranges[][2] = {
        {5432, 5439},   /* Postgres; Debian counts up for further clusters */
        {6432, 6433},   /* PgBouncer, Odyssey, PgCat */
        {6543, 6543},   /* Supavisor */
        {9999, 9999},   /* Pgpool-II */
        {25060, 25061}, /* DigitalOcean's servers and pools */
    };

    for (size_t i = 0; i < sizeof(ranges) / sizeof(*ranges); i++)
        if (port >= ranges[i][0] && port <= ranges[i][1])
            return true;
    return false;
}

/* Other sockets aren't the network, and libc needs some: nscd, sssd, syslog. */
static enum pfs_connect_ruling rule_on_socket(const struct pfs_connect_facts *f)
{
    if (strstr(f->path, PFS_SOCKET_PREFIX))
        return PFS_CONNECT_LOCAL_SERVER;
    if (pfs_word_is_among(basename(f->path), "docker.sock podman.sock containerd.sock"))
        return PFS_CONNECT_HANDOFF;
    /* The usual ControlPath of ssh leads to a connection that is open already. */
    if (f->is_remote_shell && strstr(f->path, "/.ssh/") && !strstr(f->path, "agent"))
        return PFS_CONNECT_HANDOFF;
    return PFS_CONNECT_PASSES;
}

static bool is_own_port(const struct pfs_connect_facts *f)
{
    return f->owner == PFS_PORT_OF_COMMAND || f->owner == PFS_PORT_OF_OWN_SERVER;
}

static bool is_handoff_port(const struct pfs_connect_facts *f)
{
    if (is_own_port(f) || f->port == DNS_PORT)
        return false;
    return f->is_remote_shell || f->port == DOCKER_PORT || f->port == DOCKER_TLS_PORT;
}

static enum pfs_connect_ruling rule_on_port(const struct pfs_connect_facts *f)
{
    if (f->owner == PFS_PORT_OF_POSTGRES)
        return PFS_CONNECT_LOCAL_SERVER;
    if (f->owner == PFS_PORT_OF_PAGEFS)
        return PFS_CONNECT_PAGEFS;
    if (is_usual_port(f->port)) /* even the command's own, which may be a tunnel */
        return PFS_CONNECT_USUAL_PORT;
    if (is_handoff_port(f))
        return PFS_CONNECT_HANDOFF;
    if (is_own_port(f) || f->port == DNS_PORT)
        return PFS_CONNECT_PASSES;
    return f->is_strict ? PFS_CONNECT_NETWORK : PFS_CONNECT_PASSES;
}

bool pfs_guard_inspects(const struct pfs_connect_facts *f)
{
    if (f->is_unreadable || f->is_allowed || f->is_datagram || !f->port || is_handoff_port(f))
        return false;
    /* It is known what listens there. Another process of the command may be a tunnel. */
    if (f->owner != PFS_PORT_OF_OTHER && f->owner != PFS_PORT_OF_COMMAND)
        return false;
    /* A strict guard refuses all other hosts, so that no tunnel can lead anywhere. */
    return !f->is_strict || f->port == DNS_PORT;
}

enum pfs_connect_ruling pfs_guard_rule(const struct pfs_connect_facts *f)
{
    if (f->is_unreadable)
        return PFS_CONNECT_UNREADABLE;
    /* To sort its results, getaddrinfo() connects a UDP socket to each, with the server's port. */
    if (f->is_allowed || f->is_datagram)
        return PFS_CONNECT_PASSES;
    if (f->is_known)
        return PFS_CONNECT_KNOWN_SERVER;
    if (f->path)
        return rule_on_socket(f);
    return f->port ? rule_on_port(f) : PFS_CONNECT_PASSES;
}

/* Tools check for updates and send telemetry, often from a detached process. */
bool pfs_guard_is_fatal(enum pfs_connect_ruling ruling)
{
    return ruling != PFS_CONNECT_PASSES && ruling != PFS_CONNECT_NETWORK &&
           ruling != PFS_CONNECT_UNREADABLE;
}
