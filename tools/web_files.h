/* The files of the page in tools/web/, which `pagefs web` and the gateway serve. One source file of
 * a program includes this. */
#ifndef PFS_TOOLS_WEB_FILES_H
#define PFS_TOOLS_WEB_FILES_H

#include "pg/gateway/http_api.h"

#define WEB_EMBED(name, file)                                                                      \
    __asm__(".pushsection .rodata\n" #name ": .incbin \"tools/web/" file                           \
            "\"\n.byte 0\n.popsection");                                                           \
    extern const char(name)[] __attribute__((visibility("hidden")))
WEB_EMBED(web_html, "index.html");
WEB_EMBED(web_css, "page.css");
WEB_EMBED(web_js, "page.js");
WEB_EMBED(web_common_js, "common.js");
WEB_EMBED(web_databases_js, "databases.js");

static const struct pfs_http_file web_files[] = {
    {"", "text/html; charset=utf-8", web_html},
    {"page.css", "text/css", web_css},
    {"page.js", "text/javascript; charset=utf-8", web_js},
    {"common.js", "text/javascript; charset=utf-8", web_common_js},
    {"databases.js", "text/javascript; charset=utf-8", web_databases_js},
    {0}};

#endif
