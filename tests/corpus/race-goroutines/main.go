package main

import (
	"log"
	"os"
	"sort"
	"strings"
)

func main() {
	names := make(chan string, 3)
	for _, name := range []string{"a", "b", "c"} {
		go func(name string) { names <- name }(name)
	}
	results := []string{<-names, <-names, <-names}
	expected := "cab" // The order on a single processor.
	if os.Getenv("BUGS") != "assumes-order" {
		sort.Strings(results)
		expected = "abc"
	}
	if strings.Join(results, "") != expected {
		log.Fatal("unexpected results: ", results)
	}
}
