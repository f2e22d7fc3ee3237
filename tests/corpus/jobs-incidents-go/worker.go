// Takes orders and charges them. Each bug is a common cause of production incidents.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"
)

var client = http.Client{Timeout: 10 * time.Second}
var kept []any

func planted(bug string) bool {
	return strings.Contains(os.Getenv("BUGS"), bug)
}

func post(url, text string) (string, error) {
	request, _ := http.NewRequest("POST", url, strings.NewReader(text))
	request.Header.Set("Idempotency-Key", text)
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return "", errors.New(response.Status)
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

func work() error {
	order, err := post("http://web:8000/take", "")
	if err != nil || order == "" {
		return err
	}
	reply, err := post("http://api.payments.example/charges", "order="+order)
	if err != nil {
		return err
	}
	if !json.Valid([]byte(reply)) {
		return errors.New("the reply is not JSON")
	}
	_, err = post("http://web:8000/paid", order)
	return err
}

func afterError(err error) {
	switch {
	case planted("leaks-descriptor"):
		file, _ := os.Create("/tmp/last-error")
		kept = append(kept, file)
	case planted("leaks-goroutine"):
		go func() { make(chan error) <- err }()
	case planted("leaks-memory"):
		kept = append(kept, bytes.Repeat([]byte("x"), 200_000))
	case planted("leaks-zombie"):
		exec.Command("/bin/true").Start()
	case planted("retry-storm"):
		time.Sleep(time.Millisecond)
		return
	}
	time.Sleep(2 * time.Second)
}

func heartbeat() {
	for range time.Tick(5 * time.Second) {
		if _, err := post("http://web:8000/paid", ""); err != nil && planted("heartbeat-ends") {
			return
		}
	}
}

func main() {
	go heartbeat()
	for {
		if err := work(); err != nil {
			afterError(err)
		}
	}
}
