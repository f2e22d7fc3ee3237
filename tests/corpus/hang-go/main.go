package main

import (
	"os"
	"sync"
	"time"
)

func take(first, second *sync.Mutex) {
	first.Lock()
	time.Sleep(time.Second)
	second.Lock()
	second.Unlock()
	first.Unlock()
}

func main() {
	go time.Sleep(time.Hour) // As in any server, a timer keeps Go's own detector quiet.
	var stock, ledger sync.Mutex
	if os.Getenv("BUGS") == "lock-order" {
		go take(&ledger, &stock)
	} else {
		go take(&stock, &ledger)
	}
	take(&stock, &ledger)
}
