#include "apps/rehearse/guard/server_names.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS  "0123456789"

bool pfs_word_is_among(const char *word, const char *list)
{
    return !strchr(word, ' ') && strcasestr(pfs_path(" %s ", list).s, pfs_path(" %s ", word).s);
}

static struct pfs_path text_until(const char *text, const char *ends)
{
    return pfs_path("%.*s", (int)strcspn(text, ends), text);
}

struct pfs_server_names pfs_server_names_of(const char *hosts, const char *ports)
{
    struct pfs_server_names names;

    snprintf(names.hosts, sizeof(names.hosts), "%.1023s", hosts);
    snprintf(names.ports, sizeof(names.ports), "%.127s", ports);
    return names;
}

static void take_parameter(struct pfs_server_names *names, const char *key, const char *value)
{
    if (pfs_word_is_among(key, "host hostaddr"))
        *names = pfs_server_names_of(value, names->ports);
    else if (strcasecmp(key, "port") == 0)
        *names = pfs_server_names_of(names->hosts, value);
}

/* --- URLs ------------------------------------------------------------------------------------- */

static struct pfs_path percent_decoded(const char *text)
{
    struct pfs_path out = {""};

    for (size_t len = 0; *text && len < sizeof(out.s) - 1; text++) {
        unsigned char c = (unsigned char)*text;

        if (c == '%' && strspn(text + 1, DIGITS "abcdefABCDEF") >= 2) {
            c = (unsigned char)strtoul(pfs_path("%.2s", text + 1).s, NULL, 16);
            text += 2;
        }
        out.s[len++] = (char)c;
    }
    return out;
}

struct pfs_server_names pfs_server_names_from_address(const char *text)
{
    struct pfs_path list = pfs_path("%s", text), hosts = {""}, ports = {""};

    for (char *rest = list.s, *one; (one = strsep(&rest, ","));) {
        const bool is_ipv6 = *one == '[';
        const struct pfs_path host = text_until(one + is_ipv6, is_ipv6 ? "]" : ":");
        const char *colon = strchr(one + is_ipv6 + strlen(host.s), ':');

        hosts = pfs_path("%s,%s", hosts.s, host.s);
        ports = pfs_path("%s,%s", ports.s, colon ? colon + 1 : "");
    }
    return pfs_server_names_of(hosts.s + 1, ports.s + 1);
}

/* What follows "://", or NULL. SQLAlchemy adds a driver to the scheme: postgresql+asyncpg. */
static const char *skip_scheme(const char *text)
{
    if (strncmp(text, "jdbc:", strlen("jdbc:")) == 0)
        text += strlen("jdbc:");
    if (!pfs_word_is_among(text_until(text, "+:").s, "postgres postgresql postgis pgsql pgx pgx5"))
        return NULL;
    text += strspn(text, LETTERS DIGITS "+_");
    return strncmp(text, "://", 3) == 0 ? text + 3 : NULL;
}

bool pfs_server_names_from_url(const char *text, struct pfs_server_names *out)
{
    const char *start = skip_scheme(text);

    if (!start)
        return false;
    struct pfs_path url = text_until(start, " \t\n\"'");
    char *query = url.s;
    const char *front = strsep(&query, "?");
    const char *at = strrchr(front, '@'); /* the last, since people leave passwords unescaped */

    *out = pfs_server_names_from_address(percent_decoded(text_until(at ? at + 1 : front, "/").s).s);
    for (char *value; (value = strsep(&query, "&"));) {
        const char *key = strsep(&value, "=");

        if (value)
            take_parameter(out, key, percent_decoded(value).s);
    }
    return true;
}

/* --- connection strings ----------------------------------------------------------------------- */

/* Returns what follows the value. */
static const char *read_value(const char *at, struct pfs_path *value)
{
    const bool is_quoted = *at == '\'';
    size_t len = 0;

    for (at += is_quoted; *at && !strchr(is_quoted ? "'" : " ;", *at); at++) {
        if (*at == '\\' && at[1])
            at++;
        if (len < sizeof(value->s) - 1)
            value->s[len++] = *at;
    }
    value->s[len] = '\0';
    return *at ? at + 1 : at;
}

bool pfs_server_names_from_conninfo(const char *text, bool is_expected,
                                    struct pfs_server_names *out)
{
    *out = pfs_server_names_of("", "");
    while (*(text += strspn(text, " ;"))) {
        const size_t len = strspn(text, LETTERS "_");
        const struct pfs_path key = pfs_path("%.*s", (int)len, text);
        const char *sign = text + len + strspn(text + len, " ");
        struct pfs_path value;

        if (*sign != '=')
            return false;
        text = read_value(sign + 1 + strspn(sign + 1, " "), &value);
        take_parameter(out, key.s, value.s);
        is_expected |= pfs_word_is_among(key.s, "dbname database user username");
    }
    return is_expected && (*out->hosts || *out->ports);
}

/* --- single servers --------------------------------------------------------------------------- */

static const char *list_item(const char *list, unsigned i)
{
    for (; list && i > 0; i--) {
        list = strchr(list, ',');
        list = list ? list + 1 : NULL;
    }
    return list;
}

bool pfs_server_names_at(const struct pfs_server_names *names, unsigned i,
                         struct pfs_server_name *out)
{
    const char *hosts = list_item(names->hosts, i), *ports = list_item(names->ports, i);

    if (!hosts)
        return false;
    const struct pfs_path host = text_until(hosts, ",");
    const struct pfs_path port = text_until(ports ? ports : names->ports, ","); /* one for all */
    const unsigned long number = strtoul(port.s, NULL, 10);

    if (host.s[strspn(host.s, LETTERS DIGITS "._-:/")] || port.s[strspn(port.s, DIGITS)])
        return false;
    snprintf(out->host, sizeof(out->host), "%.255s", host.s);
    out->port = (unsigned)number;
    return number <= UINT16_MAX && (*host.s || number);
}

struct pfs_server_name pfs_server_name_complete(struct pfs_server_name name)
{
    if (!*name.host)
        snprintf(name.host, sizeof(name.host), "localhost");
    if (!name.port)
        name.port = 5432;
    return name;
}

struct pfs_path pfs_server_name_text(const struct pfs_server_name *name)
{
    const struct pfs_server_name n = pfs_server_name_complete(*name);

    if (*n.host == '/')
        return pfs_path("%s/" PFS_SOCKET_PREFIX "%u", n.host, n.port);
    return pfs_path(strchr(n.host, ':') ? "[%s]:%u" : "%s:%u", n.host, n.port);
}
