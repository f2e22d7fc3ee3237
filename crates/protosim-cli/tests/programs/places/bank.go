// Three tellers pay from one account. With the argument `racy`, they check it too early.
package main

import (
	"math/rand"
	"os"
	"sync"
	"time"
)

type account struct {
	sync.Mutex
	balance int
}

//go:noinline
func (a *account) audit() {
	println("the balance is", a.balance) // never
}

func (a *account) deposit() {
	a.balance = 1 // inlined
}

func (a *account) serve(isDeposit, isRacy bool) {
	a.Lock()
	if isDeposit {
		a.deposit()
	}
	isCovered := !isDeposit && a.balance > 0
	a.Unlock()
	if !isCovered {
		return
	}
	a.Lock() // window
	if isRacy || a.balance > 0 {
		if a.balance--; a.balance < 0 {
			println("overdrawn")
		}
	}
	a.Unlock()
}

func main() {
	var shared account
	for teller := 0; teller < 3; teller++ {
		go func() {
			for ; ; println("served") {
				time.Sleep(time.Duration(1000+rand.Intn(9000)) * time.Microsecond)
				shared.serve(rand.Intn(3) == 0, os.Args[1] == "racy")
			}
		}()
	}
	time.Sleep(time.Hour)
	shared.audit()
}
