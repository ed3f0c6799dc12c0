//go:build system

package observability

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/creack/pty"

	"github.com/openclaw/clawd/test/cluster"
)

// terminal is the terminal of `clawd top`.
type terminal struct {
	pty *os.File
	cmd *exec.Cmd

	mu  sync.Mutex
	out strings.Builder
	end chan struct{}
}

func openTerminal(t *testing.T, ctx context.Context, columns, rows uint16, args ...string) *terminal {
	t.Helper()
	bin, err := cluster.Binary()
	must(t, err)
	x := &terminal{cmd: exec.CommandContext(ctx, bin, args...), end: make(chan struct{})}
	x.cmd.Env = append(os.Environ(), "TERM=xterm-256color", "NO_COLOR=")
	x.pty, err = pty.StartWithSize(x.cmd, &pty.Winsize{Cols: columns, Rows: rows})
	must(t, err)
	go func() {
		defer close(x.end)
		buf := make([]byte, 4096)
		for {
			n, err := x.pty.Read(buf)
			x.mu.Lock()
			x.out.Write(buf[:n])
			x.mu.Unlock()
			if err != nil {
				return // the program is gone
			}
		}
	}()
	return x
}

func (x *terminal) all() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.out.String()
}

var sequences = regexp.MustCompile("\x1b\\[[0-9;?]*[A-Za-z]")

// picture returns the last complete frame.
func (x *terminal) picture() string {
	frames := strings.Split(x.all(), "\x1b[H")
	last := frames[len(frames)-1]
	if !strings.Contains(last, "\x1b[J") {
		if len(frames) < 2 {
			return ""
		}
		last = frames[len(frames)-2]
	}
	return strings.ReplaceAll(sequences.ReplaceAllString(last, ""), "\r", "")
}

// shows waits until the picture has all the texts and the size.
func (x *terminal) shows(t *testing.T, ctx context.Context, columns, rows int, texts ...string) string {
	t.Helper()
	var picture string
	err := cluster.Until(ctx, func(context.Context) error {
		picture = x.picture()
		lines := strings.Split(picture, "\n")
		if len(lines) != rows {
			return fmt.Errorf("%d lines, not %d", len(lines), rows)
		}
		for _, line := range lines {
			if n := len([]rune(line)); n > columns {
				return fmt.Errorf("%d columns: %q", n, line)
			}
		}
		for _, text := range texts {
			if !regexp.MustCompile(text).MatchString(picture) {
				return fmt.Errorf("no %q", text)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%v in\n%s", err, picture)
	}
	return picture
}

func (x *terminal) types(t *testing.T, keys string) {
	t.Helper()
	_, err := x.pty.WriteString(keys)
	must(t, err)
}

// topWorks watches the cluster under load as a person would.
func topWorks(t *testing.T, ctx context.Context, f *cluster.Cluster) {
	t.Helper()
	addr := "http://" + f.Nodes()[0].HTTP
	x := openTerminal(t, ctx, 80, 24, "top", "--addr", addr, "--every", "500ms")
	t.Logf("80x24:\n%s", x.shows(t, ctx, 80, 24, `3 of 3 nodes ready`, `[1-9][0-9.k]* decisions/s`, `(?m)^b +ready +[1-9]`, `(?m)^research +default`, `q quit`))
	x.types(t, "\x1b[B\r")
	x.shows(t, ctx, 80, 24, "applies, because", "any key to return")
	x.types(t, " ")
	x.types(t, "\x1b[C")
	must(t, pty.Setsize(x.pty, &pty.Winsize{Cols: 46, Rows: 12}))
	x.shows(t, ctx, 46, 12, `(?m)^a \*`, "AGENT")
	x.types(t, "h")
	x.shows(t, ctx, 46, 12, "any key to return")
	x.types(t, "xq")
	select {
	case <-x.end:
	case <-ctx.Done():
		t.Fatal("q does not quit")
	}
	must(t, errors.Join(x.cmd.Wait(), x.pty.Close()))
	if !strings.HasSuffix(x.all(), "\x1b[?25h\x1b[?1049l") {
		t.Errorf("the terminal is not left as it was found: %q", x.all()[max(0, len(x.all())-40):])
	}
	if !strings.Contains(x.all(), "\x1b[32m") {
		t.Error("no colours on a terminal")
	}

	// In a pipe there is text without colours, or one JSON document.
	bin, err := cluster.Binary()
	must(t, err)
	// Retry, because a busy machine may stall for half a second.
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		plain, err := exec.CommandContext(ctx, bin, "top", "--addr", addr, "--every", "500ms").Output()
		if strings.Contains(string(plain), "\x1b") {
			t.Errorf("in a pipe: %s", plain)
		}
		if err != nil || !strings.Contains(string(plain), "pooled:1") {
			return fmt.Errorf("in a pipe: %w\n%s", err, plain)
		}
		return nil
	}))
	must(t, cluster.Until(ctx, func(ctx context.Context) error {
		document, err := exec.CommandContext(ctx, bin, "top", "--addr", addr, "--every", "500ms", "-o", "json").Output()
		if err != nil {
			return err
		}
		var s struct {
			Total struct{ Allowed, Tokens float64 }
			Nodes []struct {
				Name     string
				Measured bool
			}
		}
		must(t, json.Unmarshal(document, &s))
		if s.Total.Allowed <= 0 || s.Total.Tokens <= 0 || len(s.Nodes) != 3 || !s.Nodes[2].Measured {
			return fmt.Errorf("json: %s", document)
		}
		return nil
	}))
}
