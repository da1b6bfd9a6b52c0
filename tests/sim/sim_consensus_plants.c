/* Can the simulations of the consensus and of takeovers fail? They must, within a number of seeds,
 * for each fault planted into the product (tests/sim/plants, each a program of its own beside this
 * one) and into the runtime of the first (enum quorum_plant); and that must not without. */
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/quorum_world.h"

#define SEEDS          40000
#define SEEDS_HONEST   2000
#define SEEDS_TAKEOVER 300 /* each does more */
#define SEEDS_CLUSTER  40

/* Faults that take thousands of seeds, and the seed that has found each. It is tried first; if the
 * simulation has changed so that it finds nothing, all seeds are. */
static const struct {
    const char *plant, *seed;
} shortcuts[] = {{"vote-for-old-config", "31657"}, {"commit-old-terms-by-count", "8519"}};

/* Run the program with this environment; its output to text. Returns its exit code, -1 for a
 * signal. */
static int run(const char *program, const char *plant, const char *first, unsigned seeds,
               char *text, size_t size)
{
    char number[16];
    int fds[2], status;
    size_t len = 0;
    ssize_t n;
    pid_t pid;

    fflush(stdout);
    if (pipe(fds) || (pid = fork()) < 0) {
        perror("fork");
        exit(2);
    }
    if (pid == 0) {
        snprintf(number, sizeof(number), "%u", seeds);
        setenv("SEEDS", number, 1);
        setenv("PLANT", plant, 1);
        unsetenv("SEED");
        setenv("SEED_BASE", first, 1);
        dup2(fds[1], STDOUT_FILENO);
        if (freopen("/dev/null", "w", stderr)) /* of assertions that fail */
            execl(program, program, (char *)NULL);
        _exit(127);
    }
    close(fds[1]);
    while ((n = read(fds[0], text + len, size - 1 - len)) > 0)
        len += (size_t)n;
    text[len] = 0;
    close(fds[0]);
    waitpid(pid, &status, 0);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static int tests, failed;

/* What the simulation said of it: the line before that of its seed. */
static void report(const char *name, bool want, int code, const char *text)
{
    const char *seed = strstr(text, "SEED=");
    const char *line = seed ? strstr(text, "# replay") : NULL;
    bool found = code == EXIT_FAILURE || code == -1, good = want == found && code != 127;

    tests++;
    failed += !good;
    if (line && line > text) {
        const char *end = line - 1;

        for (line = end; line > text && line[-1] != '\n';)
            line--;
        printf("%.*s\n", (int)(end - line), line);
    }
    if (found)
        printf("%sok %d - %s: found at seed %lu\n", good ? "" : "not ", tests, name,
               seed ? strtoul(seed + 5, NULL, 10) : 0);
    else
        printf("%sok %d - %s: nothing found%s\n", good ? "" : "not ", tests, name,
               code ? ", it can't be run" : "");
    fflush(stdout);
}

static void run_runtime_plants(const char *dir)
{
    char program[PATH_MAX + 32], text[4096];

    snprintf(program, sizeof(program), "%s/sim_consensus", dir);
    for (int i = 0; i < QUORUM_PLANTS; i++) {
        const char *name = quorum_plant_name((enum quorum_plant)i);
        int code =
            run(program, name, "1", i == QUORUM_HONEST ? SEEDS_HONEST : SEEDS, text, sizeof(text));

        report(name, i != QUORUM_HONEST, code, text);
    }
}

static unsigned seeds_for(const char *plant)
{
    return strncmp(plant, "takeover-", 9) == 0  ? SEEDS_TAKEOVER
           : strncmp(plant, "cluster-", 8) == 0 ? SEEDS_CLUSTER
                                                : SEEDS;
}

static int search(const char *program, const char *plant, char *text, size_t size)
{
    int code = 0;

    for (size_t i = 0; i < sizeof(shortcuts) / sizeof(shortcuts[0]); i++)
        if (strcmp(shortcuts[i].plant, plant) == 0)
            code = run(program, "honest", shortcuts[i].seed, 1, text, size);
    return code ? code : run(program, "honest", "1", seeds_for(plant), text, size);
}

static void run_core_plants(const char *dir)
{
    FILE *file = fopen("tests/sim/plants", "r");
    char line[1024], name[64], scenario[32], program[PATH_MAX + 128];
    static char text[1 << 17]; /* sim_cluster prints the end of its trace */

    if (!file) {
        perror("tests/sim/plants");
        exit(2);
    }
    while (fgets(line, sizeof(line), file)) {
        if (line[0] == '#' || sscanf(line, "%63s", name) != 1)
            continue;
        snprintf(program, sizeof(program), "%s/plants/%s", dir, name);
        if (sscanf(name, "cluster-%31[a-z]", scenario) == 1)
            setenv("SCENARIO", scenario, 1);
        report(name, true, search(program, name, text, sizeof(text)), text);
    }
    fclose(file);
}

int main(int argc, char **argv)
{
    char path[PATH_MAX];
    const char *dir;

    (void)argc;
    snprintf(path, sizeof(path), "%s", argv[0]);
    dir = dirname(path);
    run_runtime_plants(dir);
    run_core_plants(dir);
    printf("1..%d\n", tests);
    return failed ? EXIT_FAILURE : EXIT_SUCCESS;
}
