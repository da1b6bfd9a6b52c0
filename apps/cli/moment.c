#include "apps/cli/moment.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "apps/cli/target.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/time_zone.h"
#include "base/timetext.h"
#include "base/typed_time.h"
#include "fs/api/follower_report.h"
#include "fs/client/client.h"

bool cmd_is_name(const char *volume, const char *text)
{
    return !pfs_ref_name_check(text) &&
           pfs_client_ask_new(volume, json_pack("{s:s, s:s}", "op", "resolve", "point", text),
                              NULL) != PFS_ENOENT;
}

/* If standard error is a terminal, say there which moment the text `when` is. changes: the command
 * changes something. A time without a zone is then told in any case, and on a terminal the user is
 * asked before it is taken for UTC. A clock time alone and a stamp of syslog are always told where
 * the zone makes a difference. Errors: PFS_ECANCELED the user says no. */
static int announce(const char *when, const struct pfs_typed_time *m, bool changes)
{
    const time_t t = (time_t)(m->ns / PFS_NS_PER_S);
    const struct tm local = pfs_zone_clock("", t);
    const bool is_guess = changes && m->assumed_utc;
    const bool may_surprise =
        local.tm_gmtoff && (m->assumed_local || (m->assumed_utc && m->clock_only));
    char in_utc[64], in_local[64], answer[16] = "";
    struct tm utc;

    strftime(in_local, sizeof(in_local), "%F %T %Z", &local);
    strftime(in_utc, sizeof(in_utc), "%F %T", gmtime_r(&t, &utc));
    if (is_guess || may_surprise || isatty(STDERR_FILENO))
        fprintf(stderr, "'%s' is %s UTC%s\n", pfs_shown(when), in_utc,
                local.tm_gmtoff ? pfs_path("; local time: %s", in_local).s : "");
    if (!is_guess || !local.tm_gmtoff || !isatty(STDIN_FILENO) || !isatty(STDERR_FILENO))
        return 0;
    fputs("A time without a zone is UTC. Go on? [y/N] ", stderr);
    if (fgets(answer, sizeof(answer), stdin) && tolower((unsigned char)*answer) == 'y')
        return 0;
    return pfs_fail(PFS_ECANCELED, "nothing was changed; for local time, write '%s local'", when);
}

int cmd_point_plain(const char *volume, const char *text, const char *branch, bool changes,
                    struct pfs_path *out)
{
    const size_t name_len = strcspn(text, "@:"); /* a log's line may have an @ behind its stamp */
    const char *at = text[name_len] == '@' ? text + name_len : NULL, *when = at ? at + 1 : text;
    struct pfs_typed_time m;
    struct pfs_time_str printed;
    uint64_t ns;
    bool known;
    int err;

    *out = pfs_path("%.4000s", text);
    if (!at && isdigit((unsigned char)*text) && pfs_duration_parse(text, 0, &ns) == 0 &&
        !cmd_is_name(volume, text))
        return pfs_fail(PFS_ENOENT, "there is no branch or snapshot '%s'; did you mean -%s?", text,
                        text);
    if (!pfs_typed_time_is_meant(when) || (!at && cmd_is_name(volume, text)))
        return 0;
    known = *when == '-' || pfs_time_parse(when, &ns) == 0;
    err = pfs_typed_time_parse(when, pfs_wall_ns(), PFS_TIME_PAST, &m);
    if (err) /* it may be a misspelt name, of which the volume has more to say */
        return known || (err == PFS_EINVAL && !strpbrk(text, "@: ")) ? 0 : err;
    printed = pfs_time_print(m.ns);
    *out = pfs_path("%.*s@%s", at ? (int)name_len : PATH_MAX, at ? text : branch,
                    strcasecmp(when, "now") == 0          ? "-0s" /* by the volume's clock */
                    : known && (*when != '-' || !changes) ? when
                                                          : printed.s);
    return announce(when, &m, changes);
}

int cmd_point(const char *volume, const char *text, const char *branch, bool changes,
              struct pfs_path *out)
{
    const struct cmd_projects *project = cmd_project_of(volume);

    return (project ? project->point : cmd_point_plain)(volume, text, branch, changes, out);
}

int cmd_point_to_read(const char *volume, const char *text, struct pfs_path *out)
{
    const int err = cmd_point(volume, text, "", false, out);

    return err ? err : pfs_follow_check_head(volume, out->s);
}

int pfs_parse_until(const char *text, uint64_t now_ns, uint64_t *ns_out)
{
    struct pfs_typed_time moment;
    uint64_t span;
    int err;

    if (strncmp(text, "in ", 3) == 0) /* accept the printed form, too */
        text += 3;
    if (strcmp(text, "never") == 0) {
        *ns_out = 0;
        return 0;
    }
    if (pfs_duration_parse(text, 0, &span) == 0 && span > 0 && span <= PFS_FOREVER_NS) {
        *ns_out = now_ns + span;
        return 0;
    }
    if (*text == '-' || !pfs_typed_time_is_meant(text))
        return pfs_fail(PFS_EINVAL,
                        "'%s' is not an expiry time: use 30s, 5min, 2h, 3d or 1w from now, "
                        "2026-11-23T10:00:00Z, or never",
                        text);
    err = pfs_typed_time_parse(text, now_ns, PFS_TIME_FUTURE, &moment);
    if (err)
        return pfs_context(PFS_EINVAL, "not an expiry time");
    *ns_out = moment.ns;
    return *ns_out > now_ns ? announce(text, &moment, true)
                            : pfs_fail(PFS_EINVAL, "%s is in the past", text);
}
