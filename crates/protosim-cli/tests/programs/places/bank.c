// Three tellers pay from one account. With the argument `racy`, they check it too early.
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int is_racy, balance;

void deposit(void) {
    balance = 1; // inlined
}

void audit(void) {
    printf("the balance is %d\n", balance); // never
}

__attribute__((noinline)) void serve(int is_deposit) {
    pthread_mutex_lock(&lock);
    if (is_deposit) deposit();
    int is_covered = !is_deposit && balance > 0;
    pthread_mutex_unlock(&lock);
    if (!is_covered) return;
    pthread_mutex_lock(&lock); // window
    if ((is_racy || balance > 0) && --balance < 0) puts("overdrawn");
    pthread_mutex_unlock(&lock);
}

static void *teller(void *unused) {
    for (;; puts("served")) {
        usleep(1000 + random() % 9000);
        serve(random() % 3 == 0);
    }
}

int main(int count, char **arguments) {
    is_racy = arguments[1][0] == 'r';
    setlinebuf(stdout);
    pthread_t thread;
    for (int i = 0; i < 2; i++) pthread_create(&thread, NULL, teller, NULL);
    teller(NULL);
}
