/* The files of the page in tools/web/static/, which `pagefs web` and the gateway serve. One source
 * file of a program includes this. */
#ifndef PFS_TOOLS_WEB_WEB_FILES_H
#define PFS_TOOLS_WEB_WEB_FILES_H

#include "apps/gateway/http_api.h"
#include "base/embed.h"

PFS_EMBED(web_html, "tools/web/static/index.html");
PFS_EMBED(web_css, "tools/web/static/page.css");
PFS_EMBED(web_page_js, "tools/web/static/page.js");
PFS_EMBED(web_common_js, "tools/web/static/common.js");
PFS_EMBED(web_changes_js, "tools/web/static/changes.js");
PFS_EMBED(web_databases_js, "tools/web/static/databases.js");
PFS_EMBED(web_files_js, "tools/web/static/files.js");
PFS_EMBED(web_log_js, "tools/web/static/log.js");
PFS_EMBED(web_project_js, "tools/web/static/project.js");
PFS_EMBED(web_query_js, "tools/web/static/query.js");
PFS_EMBED(web_status_js, "tools/web/static/status.js");
PFS_EMBED(web_transaction_js, "tools/web/static/transaction.js");
PFS_EMBED(web_tree_js, "tools/web/static/tree.js");
PFS_EMBED(web_client, "tools/web/static/pagefs-db.sh");

#define WEB_SCRIPT "text/javascript; charset=utf-8"

static const struct pfs_http_file web_files[] = {
    {"", "text/html; charset=utf-8", web_html},
    {"page.css", "text/css", web_css},
    {"page.js", WEB_SCRIPT, web_page_js},
    {"common.js", WEB_SCRIPT, web_common_js},
    {"changes.js", WEB_SCRIPT, web_changes_js},
    {"databases.js", WEB_SCRIPT, web_databases_js},
    {"files.js", WEB_SCRIPT, web_files_js},
    {"log.js", WEB_SCRIPT, web_log_js},
    {"project.js", WEB_SCRIPT, web_project_js},
    {"query.js", WEB_SCRIPT, web_query_js},
    {"status.js", WEB_SCRIPT, web_status_js},
    {"transaction.js", WEB_SCRIPT, web_transaction_js},
    {"tree.js", WEB_SCRIPT, web_tree_js},
    {"pagefs-db.sh", "text/plain; charset=utf-8", web_client},
    {0}};

#endif
