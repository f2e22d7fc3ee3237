// Hangs in the way that its argument names.
package main

import (
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"
)

var stock, ledger sync.Mutex

func refund() {
	ledger.Lock()
	defer ledger.Unlock()
	time.Sleep(time.Second)
	stock.Lock()
}

func audit() {
	ledger.Lock()
	defer ledger.Unlock()
	time.Sleep(time.Second)
	stock.Lock()
}

func browse() {
	stock.Lock()
}

func fetch() {
	listener, _ := net.Listen("tcp", "127.0.0.1:8000")
	defer listener.Close()
	http.Get("http://127.0.0.1:8000")
}

func main() {
	go time.Sleep(time.Hour) // As in any server, a timer keeps Go's own detector quiet.
	if os.Args[1] == "fetch" {
		fetch()
	}
	stock.Lock()
	defer stock.Unlock()
	tasks := map[string]func(){"refund": refund, "audit": audit, "browse": browse}
	for _, name := range strings.Split(os.Args[1], "+") {
		go tasks[name]()
	}
	time.Sleep(time.Second)
	ledger.Lock()
}
