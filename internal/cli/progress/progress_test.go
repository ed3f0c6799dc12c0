package progress

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestProgressIsForTerminals(t *testing.T) {
	var pipe bytes.Buffer
	p := New(&pipe)
	p.Show(0.5)
	failure := errors.New("no room")
	if err := p.During("writing", time.Nanosecond, func() error { return failure }); !errors.Is(err, failure) {
		t.Errorf("the function returned %v", err)
	}
	p.Clear()
	if pipe.Len() > 0 {
		t.Errorf("a pipe got %q", pipe.String())
	}
}

func TestProgressOnATerminal(t *testing.T) {
	var screen bytes.Buffer
	p := &Line{w: &screen, terminal: true}
	for _, done := range []float64{-1, 0, 0.5, 1, 2} {
		p.Show(done)
	}
	for _, want := range []string{"[                              ]   0 %", "[===============               ]  50 %", "[==============================] 100 %"} {
		if !strings.Contains(screen.String(), want) {
			t.Errorf("%q lacks %q", screen.String(), want)
		}
	}
	p.Print(&screen, "round %d", 1)
	if text := screen.String(); !strings.HasSuffix(text, " \rround 1\n\r[==============================] 100 %") {
		t.Errorf("the text is not above the bar: %q", text)
	}
	if _, err := p.Above(&screen).Write([]byte("a log line\n")); err != nil || !strings.HasSuffix(screen.String(), " \ra log line\n") {
		t.Errorf("the log is not above the line: %q, %v", screen.String(), err)
	}
	p.Say("%s", strings.Repeat("long ", 40))
	p.Clear()
	if !strings.HasSuffix(screen.String(), " \r") {
		t.Error("the line is not empty at the end")
	}
	screen.Reset()
	seen := make(chan struct{})
	p.w = writerFunc(func(b []byte) (int, error) {
		if bytes.Contains(b, []byte("writing")) {
			select {
			case <-seen:
			default:
				close(seen)
			}
		}
		return screen.Write(b)
	})
	if err := p.During("writing", time.Millisecond, func() error { <-seen; return nil }); err != nil {
		t.Error(err)
	}
	if text := screen.String(); !strings.Contains(text, "writing, ") || !strings.HasSuffix(text, " \r") {
		t.Errorf("%q", text)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }
