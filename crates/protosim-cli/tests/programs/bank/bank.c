/* An audit fails long after another thread has overdrawn the account. */
#include <assert.h>
#include <pthread.h>
#include <unistd.h>

long balance = 100, audits;

void deposit(long amount) { balance += amount; }

void charge_fee(double rate) { balance -= rate * 1000; }

void *teller(void *unused) {
    for (int day = 0;; day++) {
        usleep(500000);
        if (day < 7) deposit(day);
        if (day == 7) charge_fee(0.5);
    }
}

void audit(void) {
    audits++;
    assert(balance >= 0);
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, teller, 0);
    for (;;) {
        usleep(1300000);
        audit();
    }
}
