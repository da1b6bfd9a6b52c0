#include "pg/history/mask_guard.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"

#define ID_FORMAT "%016" PRIx64 /* as in the file */

uint64_t pfs_masking_read(const char *data)
{
    char line[32] = "";
    FILE *f;

    if (pfs_pg_read_as_owner(data, PFS_PG_MASKED_MARK, &f))
        return 0;
    const bool is_read = fgets(line, sizeof(line), f) != NULL;

    fclose(f);
    return is_read ? strtoull(line, NULL, 16) : 0;
}

struct pfs_path pfs_masking_setting(uint64_t id)
{
    return id ? pfs_path(PFS_MASKING_SETTING "=" ID_FORMAT, id)
              : pfs_path(PFS_MASKING_SETTING "=unknown");
}

/* A server that no gateway has started lacks the setting, but there a superuser runs the SQL.
 *
 * Some clients go on after an error, as psql does with ON_ERROR_ROLLBACK. So the first statement
 * leaves a cursor that fails when COMMIT evaluates it, and the second one reports the error. */
struct pfs_path pfs_masking_guard_sql(const char *data)
{
    return pfs_path(
        "DO $$ DECLARE masking text := nullif(current_setting('" PFS_MASKING_SETTING
        "', true), ''); BEGIN\n"
        "    IF masking IS NULL AND current_setting('is_superuser')::bool THEN\n"
        "        masking := pg_read_file('" PFS_PG_MASKED_MARK "', 0, 16, true);\n"
        "    END IF;\n"
        "    IF masking NOT IN ('off', '" ID_FORMAT "') THEN\n"
        "        EXECUTE 'DECLARE pagefs_no_commit CURSOR WITH HOLD FOR '\n"
        "            'SELECT concat(''this database is masked'')::int';\n"
        "    END IF;\n"
        "END $$;\n"
        "DO $$ BEGIN\n"
        "    IF EXISTS (SELECT FROM pg_cursors WHERE name = 'pagefs_no_commit') THEN\n"
        "        RAISE 'this database is masked, and these rows aren''t known to have its mask'\n"
        "        USING HINT = 'Use pagefs db reset. To write them anyway, first run: '\n"
        "            'SET " PFS_MASKING_SETTING " = off';\n"
        "    END IF;\n"
        "END $$;\n",
        pfs_masking_read(data));
}
