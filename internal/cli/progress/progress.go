// Package progress shows the progress of a long operation in one line of a terminal, which it
// clears at the end. It prints nothing to a log or pipe.
//
// A Line is safe for concurrent use.
package progress

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
)

// width is the maximum length of the line.
const width = 79

// Line is a progress line. The zero value prints nothing.
type Line struct {
	mu       sync.Mutex
	w        io.Writer
	terminal bool
	shown    bool
	fraction float64 // last shown, for Print
}

// New returns a progress line on w, which prints nothing unless w is a terminal.
func New(w io.Writer) *Line { return &Line{w: w, terminal: OnTerminal(w)} }

// OnTerminal reports whether stream is a terminal. /dev/null is a character device, too, but
// not a terminal.
func OnTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}

// Show draws a bar for the completed fraction, from 0 to 1.
func (l *Line) Show(done float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fraction = min(max(done, 0), 1)
	l.bar()
}

// bar draws the bar. Called with the lock held, like clear.
func (l *Line) bar() {
	const cells = 30
	full := int(l.fraction * cells)
	l.draw("[%s%s] %3.0f %%", strings.Repeat("=", full), strings.Repeat(" ", cells-full), 100*l.fraction)
}

func (l *Line) draw(format string, args ...any) {
	if l.terminal {
		fmt.Fprintf(l.w, "\r"+format, args...)
		l.shown = true
	}
}

// Say shows a text instead of a bar, if the total amount of work is unknown.
func (l *Line) Say(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.draw("%-*.*s", width, width, fmt.Sprintf(format, args...))
}

// During runs an operation with unknown progress and shows a spinner and the elapsed time.
func (l *Line) During(what string, tick time.Duration, run func() error) error {
	if !l.terminal {
		return run()
	}
	done := make(chan error, 1)
	go func() { done <- run() }()
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	defer l.Clear()
	for n := 1; ; n++ {
		select {
		case err := <-done:
			return err
		case <-ticker.C:
			l.Say("%c %s, %v", `|/-\`[n%4], what, (time.Duration(n) * tick).Round(time.Second))
		}
	}
}

// Print writes a line of text to w, above the bar.
func (l *Line) Print(w io.Writer, format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	again := l.clear()
	fmt.Fprintf(w, format+"\n", args...)
	if again {
		l.bar()
	}
}

// Above returns a writer to w that clears the progress line before each write, for example for
// a log.
func (l *Line) Above(w io.Writer) io.Writer { return above{l, w} }

type above struct {
	line *Line
	w    io.Writer
}

func (a above) Write(b []byte) (int, error) {
	a.line.mu.Lock()
	defer a.line.mu.Unlock()
	a.line.clear()
	return a.w.Write(b)
}

// Clear clears the line.
func (l *Line) Clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clear()
}

func (l *Line) clear() (shown bool) {
	if shown = l.shown; shown {
		fmt.Fprintf(l.w, "\r%*s\r", width, "")
		l.shown = false
	}
	return shown
}

// Reader returns a reader of r that shows how much of size bytes was read. If the size is unknown,
// it is 0 and the line shows the amount.
func (l *Line) Reader(r io.Reader, size int64) io.Reader { return &reader{line: l, r: r, size: size} }

type reader struct {
	line       *Line
	r          io.Reader
	size       int64
	read, last int64
}

// step is the amount after which the line is drawn again.
const step = 1 << 20

func (r *reader) Read(b []byte) (int, error) {
	n, err := r.r.Read(b)
	r.read += int64(n)
	if r.read-r.last >= step {
		r.last = r.read
		if r.size > 0 {
			r.line.Show(float64(r.read) / float64(r.size))
		} else {
			r.line.Say("read %d MiB", r.read>>20)
		}
	}
	return n, err
}
