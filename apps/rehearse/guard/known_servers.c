#include "apps/rehearse/guard/known_servers.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/array.h"
#include "base/textfile.h"

#define FILE_MAX ((size_t)256 << 10)

/* A rehearsal sets or removes these, so they never mislead its command. */
#define REPLACED_VARIABLES "DATABASE_URL PGHOST PGHOSTADDR PGPORT"

static const char project_files[] =
    "{.env*,*.env,Makefile,alembic.ini,*/alembic.ini,config/config.{json,js},config/database.*,"
    "database.json,knexfile.*,ormconfig.*,drizzle.config.*,prisma/{.env,schema.prisma},"
    "flyway.{conf,toml},liquibase.properties,sqitch.conf,atlas.hcl,dbconfig.yml,*/settings.py,"
    "src/main/resources/application*}";

/* A line of a file, or a variable. */
struct line {
    const char *text, *value;
    size_t indent;
    char key[64];
};

struct source {
    struct pfs_known_servers *known;
    const char *file; /* NULL: the environment */
    struct line *lines;
    size_t n;
};

void pfs_known_servers_add(struct pfs_known_servers *known, const struct pfs_server_names *names,
                           const char *origin, bool is_setting)
{
    struct pfs_named_server server = {.is_setting = is_setting};

    snprintf(server.origin, sizeof(server.origin), "%.255s", origin);
    for (unsigned i = 0; pfs_server_names_at(names, i, &server.name); i++) {
        server.name = pfs_server_name_complete(server.name);
        if (pfs_array_grow(&known->all, known->n, 1, sizeof(server)))
            known->has_failed = true;
        else
            known->all[known->n++] = server;
    }
}

/* --- lines ------------------------------------------------------------------------------------ */

/* Splits KEY=VALUE, export KEY := VALUE, key: value and "key": "value" alike. */
static void add_line(struct source *s, const char *text)
{
    struct line line = {.text = text, .indent = strspn(text, " \t")};
    const char *at = text + strspn(text, " \t\"'");

    if (*at == '#' || *at == ';' || strncmp(at, "//", 2) == 0)
        line.text = at = "";
    if (strncmp(at, "export ", strlen("export ")) == 0)
        at += strlen("export ");
    const size_t len = strcspn(at, " \t\"'=:?");

    snprintf(line.key, sizeof(line.key), "%.*s", (int)len, at);
    at += len + strspn(at + len, " \t\"'?");
    at += *at == ':';
    line.value = at + strspn(at, " \t\"'=>");
    if (pfs_array_grow(&s->lines, s->n, 1, sizeof(line)))
        s->known->has_failed = true;
    else
        s->lines[s->n++] = line;
}

static struct pfs_path value_of(const struct line *line)
{
    return pfs_path("%.*s", line ? (int)strcspn(line->value, " \t\"'") : 0,
                    line ? line->value : "");
}

static void add_from(const struct source *s, const struct line *line,
                     const struct pfs_server_names *names)
{
    if (s->file)
        pfs_known_servers_add(s->known, names, pfs_path("%s:%td", s->file, line - s->lines + 1).s,
                              true);
    else
        pfs_known_servers_add(s->known, names, line->key,
                              !pfs_word_is_among(line->key, REPLACED_VARIABLES));
}

static void find_addresses(const struct source *s, const struct line *line)
{
    const struct pfs_path value = pfs_path("%.*s", (int)strcspn(line->value, "\""), line->value);
    struct pfs_server_names names;

    if (pfs_server_names_from_conninfo(value.s, false, &names))
        add_from(s, line, &names);
    for (const char *at = line->text; (at = strchr(at, 'p')) && strstr(at, "://"); at++)
        if (pfs_server_names_from_url(at, &names))
            add_from(s, line, &names);
}

/* --- a host and a port in two settings -------------------------------------------------------- */

struct block {
    const struct line *first, *end;
};

static bool ends_block(const struct line *line, size_t indent)
{
    return *line->key && (line->indent < indent || *line->key == '[');
}

/* The section of an INI file, or the indented lines, around this one. */
static struct block block_of(const struct source *s, const struct line *line)
{
    struct block b = {line, line + 1};

    while (b.first > s->lines && !ends_block(b.first - 1, line->indent))
        b.first--;
    while (b.end < s->lines + s->n && !ends_block(b.end, line->indent))
        b.end++;
    return b;
}

static const struct line *find_key(struct block b, const char *prefix, const char *endings)
{
    for (const struct line *line = b.first; line < b.end; line++)
        if (strncmp(line->key, prefix, strlen(prefix)) == 0 &&
            pfs_word_is_among(line->key + strlen(prefix), endings))
            return line;
    return NULL;
}

/* DB_HOST is a database's, and REDIS_HOST isn't. A bare "host" is one if its neighbors say so. */
static bool is_about_database(struct block b, struct pfs_path prefix, const struct line *line)
{
    if (*prefix.s) {
        if (!strchr("_.", prefix.s[strlen(prefix.s) - 1])) /* PGPORT, but not DB_SUPPORT */
            return pfs_word_is_among(prefix.s, "pg db");
        for (char *rest = prefix.s, *word; (word = strsep(&rest, "_."));)
            if (pfs_word_is_among(word, "pg postgres postgresql pgbouncer db database rds"))
                return true;
        return false;
    }
    if (line->indent == 0) /* a service's; in capitals it is where an application listens */
        return *line->key == 'h' || *line->key == 'p';
    for (const struct line *other = b.first; other < b.end; other++)
        if (other->indent == line->indent &&
            (strstr(other->text, "postg") || pfs_word_is_among(other->key, "database dbname")))
            return true;
    return false;
}

static void find_pair(const struct source *s, const struct line *line)
{
    static const char hosts[] = "host hostaddr hostname";
    const char *host = strcasestr(line->key, "host");
    const size_t len = strlen(line->key);
    const char *ending = host ? host : line->key + (len > 4 ? len - 4 : 0);

    if (!pfs_word_is_among(ending, host ? hosts : "port"))
        return;
    const struct pfs_path prefix = pfs_path("%.*s", (int)(ending - line->key), line->key);
    const struct block b = block_of(s, line);
    struct pfs_server_names names;

    if (!is_about_database(b, prefix, line))
        return;
    if (host)
        names = pfs_server_names_of(value_of(line).s, value_of(find_key(b, prefix.s, "port")).s);
    else if (!find_key(b, prefix.s, hosts))
        names = pfs_server_names_of("", value_of(line).s);
    else
        return; /* it is added with its host */
    add_from(s, line, &names);
}

/* --- sources ---------------------------------------------------------------------------------- */

static void search_and_release(const struct source *s)
{
    for (size_t i = 0; i < s->n; i++) {
        find_addresses(s, &s->lines[i]);
        find_pair(s, &s->lines[i]);
    }
    free(s->lines);
}

void pfs_known_servers_parse(struct pfs_known_servers *known, const char *file, const char *text)
{
    struct source s = {.known = known, .file = file};
    char *copy = strdup(text);

    known->has_failed |= !copy;
    for (char *rest = copy, *line; (line = strsep(&rest, "\n"));)
        add_line(&s, line);
    search_and_release(&s);
    free(copy);
}

/* Its lines begin with HOST:PORT, and either may be a star. */
static void parse_password_file(struct pfs_known_servers *known, const char *file, const char *text)
{
    for (; *text; text += strcspn(text, "\n"), text += strspn(text, "\n")) {
        char host[256], port[8];

        if (sscanf(text, "%255[^:\n]:%7[0-9]", host, port) == 2) {
            const struct pfs_server_names names = pfs_server_names_of(host + (*host == '*'), port);

            pfs_known_servers_add(known, &names, file, false);
        }
    }
}

/* Password managers provide .env as a pipe, whose content is for the command. */
static void read_file(struct pfs_known_servers *known, const char *file,
                      void (*parse)(struct pfs_known_servers *, const char *, const char *))
{
    struct pfs_buf text;
    struct stat st;

    if (stat(file, &st) != 0 || !S_ISREG(st.st_mode))
        return;
    pfs_buf_init(&text, FILE_MAX);
    if (pfs_textfile_read(file, &text) == 0)
        parse(known, file, (const char *)text.data);
    pfs_textfile_wipe(&text);
}

static const char *variable_or(const char *name, const char *otherwise)
{
    const char *value = getenv(name);

    return value && *value ? value : otherwise;
}

void pfs_known_servers_collect(struct pfs_known_servers *known)
{
    const char *home = variable_or("HOME", "");
    const char *system_dir = variable_or("PGSYSCONFDIR", "/etc/postgresql-common");
    struct source environment = {.known = known};
    glob_t files = {0};

    for (char **variable = environ; *variable; variable++)
        add_line(&environment, *variable);
    search_and_release(&environment);

    known->has_failed |= glob(project_files, GLOB_BRACE, NULL, &files) == GLOB_NOSPACE;
    for (size_t i = 0; i < files.gl_pathc; i++)
        read_file(known, files.gl_pathv[i], pfs_known_servers_parse);
    globfree(&files);

    read_file(known, variable_or("PGSERVICEFILE", pfs_path("%s/.pg_service.conf", home).s),
              pfs_known_servers_parse);
    read_file(known, pfs_path("%s/pg_service.conf", system_dir).s, pfs_known_servers_parse);
    read_file(known, variable_or("PGPASSFILE", pfs_path("%s/.pgpass", home).s),
              parse_password_file);
}
