#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/hide_secrets.h"
#include "base/log.h"

static void test_hide_secrets__table(void **state)
{
    static const struct {
        const char *given, *shown; /* NULL: it has no secret */
    } rows[] = {
        {"postgresql://app:hunter2@db/shop: no", "postgresql://app:***@db/shop: no"},
        {"postgresql://app@corp:1234@db:5432", "postgresql://app@corp:***@db:5432"},
        {"postgresql://app:p@ss@db/shop?user=a@b", "postgresql://app:***@db/shop?user=a@b"},
        {"postgresql://app:why?not@db", "postgresql://app:***@db"},
        {"s3://KEY:ab/c+d@bucket and x://a:b@c", "s3://KEY:***@bucket and x://a:*@c"},
        {"https://a.example/c?sv=1&sig=abc%3D: no", "https://a.example/c?sv=1&sig=***: no"},
        {"'?X-Amz-Signature=12ab' is", "'?X-Amz-Signature=***' is"},
        {"AccountName=a;AccountKey=abc==;x=y", "AccountName=a;AccountKey=***"},
        {"account_key=abc== client_secret=abc", "account_key=*** client_secret=***"},
        {"host=db password=a&b;c port=1", "host=db password=*** port=1"},
        {"password='it\\'s mine' port=1", "password=*** port=1"},
        {"password='cut off\\", "password=***"},
        {"password = hunter2 port=1", "password = *** port=1"},
        {"postgresql://app:2024+x@db", "postgresql://app:***@db"},
        {"s3://KEY:7/abc@bucket", "s3://KEY:***@bucket"},
        {"postgresql://db:5432/shop?user=a@b", NULL},
        {"sas_token= has no value", NULL},
        {"' sas_token=': it has a blank", NULL},
        {"pagefs://db1:5455/main@-1h", NULL},
        {"pagefs://db1:5455+db2:5455/main@-1h", NULL},
        {"pagefs://[::1]:5455/main@-1h", NULL},
        {"postgresql://app@db:5432/shop", NULL},
        {"file:///srv/main@xid:7@", NULL},
        {"s3://bucket: main@-1h", NULL},
        {"= key=/etc/key.pem secret=/etc/secret ://", NULL},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        char *text = strdup(rows[i].given);
        const bool had_one = pfs_hide_secrets(text);

        assert_string_equal(text, rows[i].shown ? rows[i].shown : rows[i].given);
        assert_int_equal(had_one, rows[i].shown != NULL);
        free(text);
    }
}

static void test_log__hides_secrets(void **state)
{
    const int saved = dup(STDERR_FILENO);
    FILE *log = tmpfile();
    char line[200];

    (void)state;
    assert_true(saved >= 0 && log);
    dup2(fileno(log), STDERR_FILENO);
    pfs_log_warn("test", "no answer from %s", "postgresql://app:opensesame@db.example/shop");
    dup2(saved, STDERR_FILENO);
    close(saved);

    rewind(log);
    assert_non_null(fgets(line, sizeof(line), log));
    fclose(log);
    assert_non_null(strstr(line, "db.example/shop"));
    assert_null(strstr(line, "opensesame"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_hide_secrets__table),
                                       cmocka_unit_test(test_log__hides_secrets)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
