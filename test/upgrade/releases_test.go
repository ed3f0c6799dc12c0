//go:build system || upgrade

package upgrade

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/cluster"
)

func TestMain(m *testing.M) {
	code := m.Run()
	cluster.RemoveBinary()
	os.Exit(code)
}

// release is a line of the file "releases".
type release struct {
	version string
	commit  string
	number  int // 1 for the first release
}

func allReleases(t *testing.T) (list []release) {
	t.Helper()
	text, err := os.ReadFile("releases")
	must(t, err)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 2 && fields[0] != "#" {
			list = append(list, release{version: fields[0], commit: fields[1], number: len(list) + 1})
		}
	}
	return list
}

// patience bounds waits that take moments on an idle machine.
const patience = 3 * time.Minute

func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func failure[T any](_ T, err error) error { return err }

func fromJSON[T any](t *testing.T, text string) (v T) {
	t.Helper()
	must(t, json.Unmarshal([]byte(text), &v))
	return v
}

// runIn runs a program with a home directory of its own, and returns its standard output.
func runIn(t *testing.T, home string, environment []string, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(within(t), program, args...)
	cmd.Env = append([]string{"HOME=" + home, "PATH=" + os.Getenv("PATH")}, environment...)
	var log strings.Builder
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", program, strings.Join(args, " "), err, out, &log)
	}
	return string(out)
}
