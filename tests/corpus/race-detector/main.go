package main

import (
	"os"
	"sync/atomic"
	"time"
)

var hasRace = os.Getenv("BUGS") == "data-race"
var hits int64

func count() {
	for {
		time.Sleep(2 * time.Second)
		if hasRace {
			hits++
		} else {
			atomic.AddInt64(&hits, 1)
		}
	}
}

func main() {
	go count()
	count()
}
