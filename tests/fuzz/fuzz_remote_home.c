/* Any bytes as VOLUME/home. What is accepted is written again and reads the same. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "fs/layout/home.h"
#include "tests/fuzz/mend_sealed.h"
#include "tests/lib/memio.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct pfs_io *io = memio_create();
    struct pfs_home home, again;
    size_t len;
    char *text = mend_sealed("pagefs-home", data, size, &len), *plain;

    memio_put(io, "home", text, len);
    free(text);
    if (!pfs_home_read(io, &home)) {
        assert(pfs_home_write(io, &home) == 0);
        assert(pfs_home_read(io, &again) == 0);
        assert(strcmp(home.url, again.url) == 0);
        assert(home.options ? strcmp(home.options, again.options) == 0 : !again.options);
        assert(home.writer_id == again.writer_id && home.generation == again.generation);
        assert(home.settled == again.settled);
        plain = pfs_home_plain_options(home.options);
        assert(!plain || strncmp(plain, "secret_access_key=", 18) != 0);
        assert(!plain || !strstr(plain, ",secret_access_key="));
        free(plain);
        pfs_home_release(&home);
        pfs_home_release(&again);
    } else {
        assert(pfs_err_message()[0]);
    }
    io->ops->destroy(io);
    return 0;
}
