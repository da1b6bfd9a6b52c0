#include "objstore/cloud/xml.h"

#include <expat.h>
#include <string.h>

#define PATH_MAX_BYTES 512
#define TEXT_MAX       8192

struct parse {
    XML_Parser parser;
    pfs_xml_cb *cb;
    void *ctx;
    char path[PATH_MAX_BYTES];
    size_t path_len;
    char text[TEXT_MAX];
    size_t text_len;
    int err;
};

static void stop(struct parse *p, int err)
{
    if (!p->err)
        p->err = err;
    XML_StopParser(p->parser, XML_FALSE);
}

static const char *local(const char *name)
{
    const char *colon = strrchr(name, ':');

    return colon ? colon + 1 : name;
}

static void on_start(void *arg, const char *name, const char **attributes)
{
    struct parse *p = arg;
    const char *last = local(name);
    const size_t len = strlen(last);

    (void)attributes;
    if (p->path_len + len + 2 > sizeof(p->path)) {
        stop(p, pfs_fail(PFS_EIO, "the answer's XML is nested too deeply"));
        return;
    }
    if (p->path_len)
        p->path[p->path_len++] = '/';
    memcpy(p->path + p->path_len, last, len + 1);
    p->path_len += len;
    p->text_len = 0;
}

static void on_end(void *arg, const char *name)
{
    struct parse *p = arg;
    const size_t len = strlen(local(name));
    int err;

    if (p->err)
        return;
    p->text[p->text_len] = '\0';
    err = p->cb(p->ctx, p->path, p->text);
    if (err)
        stop(p, err);
    p->path_len -= len;
    if (p->path_len)
        p->path_len--;
    p->path[p->path_len] = '\0';
    p->text_len = 0;
}

static void on_text(void *arg, const char *text, int len)
{
    struct parse *p = arg;
    const size_t space_left = sizeof(p->text) - 1 - p->text_len;
    const size_t n = (size_t)len < space_left ? (size_t)len : space_left;

    memcpy(p->text + p->text_len, text, n);
    p->text_len += n;
}

static void on_doctype(void *arg, const char *name, const char *system, const char *public_id,
                       int internal)
{
    (void)name, (void)system, (void)public_id, (void)internal;
    stop(arg, pfs_fail(PFS_EIO, "the answer isn't a store's XML: it has a DOCTYPE"));
}

int pfs_xml_parse(const void *data, size_t len, pfs_xml_cb *cb, void *ctx)
{
    struct parse p = {.parser = XML_ParserCreate(NULL), .cb = cb, .ctx = ctx};

    if (!p.parser)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    XML_SetUserData(p.parser, &p);
    XML_SetElementHandler(p.parser, on_start, on_end);
    XML_SetCharacterDataHandler(p.parser, on_text);
    XML_SetStartDoctypeDeclHandler(p.parser, on_doctype);
    if (len > (size_t)1 << 30)
        p.err = pfs_fail(PFS_EIO, "the answer is too long");
    else if (XML_Parse(p.parser, data, (int)len, 1) != XML_STATUS_OK && !p.err)
        p.err = pfs_fail(PFS_EIO, "the answer isn't XML: %s",
                         XML_ErrorString(XML_GetErrorCode(p.parser)));
    XML_ParserFree(p.parser);
    return p.err;
}
