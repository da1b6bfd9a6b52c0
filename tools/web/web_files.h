/* The files of the page in tools/web/static/, which `pagefs web` and the gateway serve. One source
 * file of a program includes this. */
#ifndef PFS_TOOLS_WEB_WEB_FILES_H
#define PFS_TOOLS_WEB_WEB_FILES_H

#include "apps/gateway/http_api.h"
#include "base/embed.h"

PFS_EMBED(web_html, "tools/web/static/index.html");
PFS_EMBED(web_css, "tools/web/static/page.css");
PFS_EMBED(web_js, "tools/web/static/page.js");
PFS_EMBED(web_common_js, "tools/web/static/common.js");
PFS_EMBED(web_databases_js, "tools/web/static/databases.js");
PFS_EMBED(web_project_js, "tools/web/static/project.js");
PFS_EMBED(web_client, "tools/web/static/pagefs-db.sh");
PFS_EMBED(web_transaction_js, "tools/web/static/transaction.js");

static const struct pfs_http_file web_files[] = {
    {"", "text/html; charset=utf-8", web_html},
    {"page.css", "text/css", web_css},
    {"page.js", "text/javascript; charset=utf-8", web_js},
    {"common.js", "text/javascript; charset=utf-8", web_common_js},
    {"databases.js", "text/javascript; charset=utf-8", web_databases_js},
    {"project.js", "text/javascript; charset=utf-8", web_project_js},
    {"pagefs-db.sh", "text/plain; charset=utf-8", web_client},
    {"transaction.js", "text/javascript; charset=utf-8", web_transaction_js},
    {0}};

#endif
