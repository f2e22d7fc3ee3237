package client

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

func planted(bug string) bool { return strings.Contains(os.Getenv("BUGS"), bug) }

type session struct{ link net.Conn }

func (s *session) try(request int) (reply int, err error) {
	if s.link == nil {
		if s.link, err = net.DialTimeout("tcp", "echo:7000", time.Second); err != nil {
			return 0, err
		}
	}
	s.link.SetDeadline(time.Now().Add(time.Second))
	fmt.Fprintln(s.link, request)
	_, err = fmt.Fscanln(s.link, &reply)
	if err != nil && !(planted("late-reply") && os.IsTimeout(err)) {
		s.link.Close()
		s.link = nil
	}
	return reply, err
}

func (s *session) call(request int) int {
	for {
		if reply, err := s.try(request); err == nil {
			return reply
		}
		time.Sleep(time.Second)
	}
}

func callOnce(request int) (int, error) {
	if planted("no-retry") {
		return new(session).try(request)
	}
	return new(session).call(request), nil
}

func TestOneOffCalls(t *testing.T) {
	for request := 0; request < 8; request++ {
		if _, err := callOnce(request); err != nil {
			t.Fatal(err)
		}
		time.Sleep(500 * time.Millisecond)
	}
}

func TestSession(t *testing.T) {
	var s session
	for request := 0; request < 12; request++ {
		if reply := s.call(request); reply != request {
			t.Fatalf("got %d, want %d", reply, request)
		}
		time.Sleep(500 * time.Millisecond)
	}
}
