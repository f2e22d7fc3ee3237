#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "planted.h"

static int load(void) {
    int count;
    FILE *file = fopen("checkpoint", "r");
    int fields = fscanf(file, "%d", &count);
    assert(fields == 1);
    fclose(file);
    return count;
}

static void save(int count) {
    int if_present = planted("exclusive-create") ? O_EXCL : O_TRUNC;
    int file = open("checkpoint.new", O_WRONLY | O_CREAT | if_present, 0644);
    assert(file >= 0);
    dprintf(file, "%d\n", count);
    if (!planted("no-sync"))
        fsync(file);
    close(file);
    rename("checkpoint.new", "checkpoint");
}

int main(void) {
    for (int count = load();; count++) {
        usleep(200000);
        save(count);
    }
}
