/* pagefs cert show: prints the contents of a certificate. */
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/uuid.h"
#include "net/cert.h"

struct facts {
    char subject[128], issuer[128], hosts[4096];
    bool ca;
    struct pfs_rights rights;
    uint64_t begin_ns, end_ns;
};

static void read_facts(X509 *cert, struct facts *out)
{
    pfs_cert_name(X509_get_subject_name(cert), out->subject, sizeof(out->subject));
    pfs_cert_name(X509_get_issuer_name(cert), out->issuer, sizeof(out->issuer));
    pfs_cert_hosts(cert, out->hosts, sizeof(out->hosts));
    pfs_cert_rights(cert, &out->rights);
    out->ca = X509_check_ca(cert) == 1;
    out->begin_ns = pfs_cert_time_ns(X509_get0_notBefore(cert));
    out->end_ns = pfs_cert_time_ns(X509_get0_notAfter(cert));
}

static json_t *hosts_json(char *hosts)
{
    json_t *list = json_array();
    char *rest = hosts;

    for (char *host; (host = strtok_r(rest, ", ", &rest));)
        json_array_append_new(list, json_string(host));
    return list;
}

static void volume_text(const struct pfs_grant *g, char text[PFS_UUID_TEXT])
{
    if (g->all_volumes)
        snprintf(text, PFS_UUID_TEXT, "*");
    else
        pfs_uuid_print(g->volume, text);
}

/* The volumes that it owns. */
static json_t *volumes_json(const struct pfs_rights *rights)
{
    json_t *list = json_array();
    char text[PFS_UUID_TEXT];

    for (unsigned i = 0; i < rights->n; i++) {
        volume_text(&rights->grants[i], text);
        if (rights->grants[i].right == PFS_MAY_OWN)
            json_array_append_new(list, json_string(text));
    }
    return list;
}

static json_t *rights_json(const struct pfs_rights *rights)
{
    json_t *list = json_array(), *one;
    char text[PFS_UUID_TEXT];

    for (unsigned i = 0; i < rights->n; i++) {
        const struct pfs_grant *g = &rights->grants[i];

        volume_text(g, text);
        one = json_pack("{s:s, s:s}", "role", pfs_right_role(g->right), "volume", text);
        if (g->branch)
            json_object_set_new(one, "branch", json_integer(g->branch));
        json_array_append_new(list, one);
    }
    return list;
}

static json_t *facts_json(struct facts *f)
{
    return json_pack("{s:s*, s:s*, s:b, s:b, s:o, s:o, s:o, s:s, s:s, s:b}", "subject", f->subject,
                     "issuer", f->issuer, "ca", f->ca, "safekeeper", f->rights.safekeeper,
                     "volumes", volumes_json(&f->rights), "rights", rights_json(&f->rights),
                     "hosts", hosts_json(f->hosts), "begins", pfs_time_print(f->begin_ns).s, "ends",
                     pfs_time_print(f->end_ns).s, "expired", f->end_ns < pfs_wall_ns());
}

static void print_line(const char *title, const char *text)
{
    char safe[8192];

    pfs_quote_name(text, safe, sizeof(safe));
    printf("%-10s %s\n", title, safe);
}

static void print_grant(const char *title, const struct pfs_grant *g)
{
    char text[128], uuid[PFS_UUID_TEXT], branch[32] = "";

    volume_text(g, uuid);
    if (g->branch)
        snprintf(branch, sizeof(branch), "branch number %u of ", (unsigned)g->branch);
    snprintf(text, sizeof(text), "to %s %s%s%s%s", g->right == PFS_MAY_READ ? "read" : "write",
             branch, g->all_volumes ? "all volumes" : "volume ", g->all_volumes ? "" : uuid,
             g->right == PFS_MAY_OWN     ? ", as owner"
             : g->right == PFS_MAY_WRITE ? ", as compute"
                                         : "");
    print_line(title, text);
}

static void print_rights(const struct facts *f)
{
    const char *title = "allows";

    if (f->ca) {
        print_line(title, "to sign certificates");
        title = "";
    }
    if (f->rights.safekeeper) {
        print_line(title, "to be a safekeeper");
        title = "";
    }
    for (unsigned i = 0; i < f->rights.n; i++) {
        print_grant(title, &f->rights.grants[i]);
        title = "";
    }
    if (*title)
        print_line(title, "nothing");
}

static void print_facts(const struct facts *f)
{
    uint64_t now_ns = pfs_wall_ns();

    print_line("subject", f->subject);
    print_line("issuer", f->issuer);
    print_rights(f);
    if (f->hosts[0])
        print_line("hosts", f->hosts);
    print_line("begins", pfs_time_print(f->begin_ns).s);
    printf("%-10s %s, %s\n", f->end_ns < now_ns ? "EXPIRED" : "ends", pfs_time_print(f->end_ns).s,
           pfs_when(f->end_ns, now_ns).s);
}

static int run_show(const struct cmd *cmd, int argc, char **argv)
{
    struct facts facts;
    bool json = false;
    const struct pfs_option options[] = {CMD_JSON(&json), {0}};
    const int code = cmd_options_and_operands(cmd, argc, argv, options, 1, 1, NULL);
    X509 *cert;

    if (code >= 0)
        return code;
    if (pfs_cert_read(argv[optind], &cert))
        return cmd_fail(argv, CMD_FAILED);
    read_facts(cert, &facts);
    X509_free(cert);
    if (json)
        return cmd_print_json(argv, facts_json(&facts), false);
    print_facts(&facts);
    return CMD_OK;
}

const struct cmd cmd_cert_show = {
    .name = "cert show",
    .summary = "show what a certificate allows, and until when",
    .usage = "FILE [--json]",
    .help = "Show the owner of the first certificate in FILE, what it allows, for which hosts\n"
            "it is valid, and when.\n",
    .exit_codes = "0 shown, 1 there is none, 2 wrong usage",
    .run = run_show,
};
