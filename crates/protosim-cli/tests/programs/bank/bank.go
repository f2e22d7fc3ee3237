// An audit fails after another goroutine has overdrawn the account.
package main

import "time"

var balance = 100

func withdraw(amount int) { balance -= amount }

func teller() {
	time.Sleep(4 * time.Second)
	withdraw(500)
}

func main() {
	go teller()
	for balance >= 0 {
		time.Sleep(1300 * time.Millisecond)
	}
	panic("overdrawn")
}
