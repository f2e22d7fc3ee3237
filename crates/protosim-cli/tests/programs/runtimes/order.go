// Fails if three goroutines send in the order that the argument names.
package main

import "os"

func send(names chan string, name string) {
	names <- name
}

func main() {
	names := make(chan string, 3)
	for _, name := range []string{"a", "b", "c"} {
		go send(names, name)
	}
	if <-names+<-names+<-names == os.Args[1] {
		os.Exit(1)
	}
}
