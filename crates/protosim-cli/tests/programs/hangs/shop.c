// Hangs in the way that its argument names.
#include <pthread.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

pthread_mutex_t stock, ledger, pool;
pthread_cond_t work;

void *idle(void *unused) {
    pthread_mutex_lock(&pool);
    for (;;) pthread_cond_wait(&work, &pool);
}

void *refund(void *unused) {
    pthread_mutex_lock(&ledger);
    sleep(1);
    pthread_mutex_lock(&stock);
    return 0;
}

void *audit(void *unused) {
    pthread_mutex_lock(&ledger);
    sleep(1);
    pthread_mutex_lock(&stock);
    return 0;
}

void *forget(void *unused) {
    pthread_mutex_lock(&ledger);
    return 0;
}

void export(void) {
    static char report[1 << 20];
    int ends[2];
    pipe(ends);
    if (fork() == 0) {
        close(ends[0]);
        write(ends[1], report, sizeof report);
    }
    wait(0);
}

int main(int count, char **arguments) {
    pthread_t thread;
    if (strstr(arguments[1], "pipe")) export();
    for (int i = 0; i < 8; i++) pthread_create(&thread, 0, idle, 0);

    pthread_mutex_lock(&stock);
    if (strstr(arguments[1], "refund")) pthread_create(&thread, 0, refund, 0);
    if (strstr(arguments[1], "audit")) pthread_create(&thread, 0, audit, 0);
    if (strstr(arguments[1], "forget")) pthread_create(&thread, 0, forget, 0);
    sleep(1);
    pthread_mutex_lock(&ledger);
}
