//go:build system

package console

import (
	"context"
	"encoding/json"
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/cluster"
)

var (
	pictures = flag.String("pictures", "", "directory for the pictures; default: browser/pictures, which git ignores")
	docs     = flag.String("docs", "", "take the pictures of docs/guide/console.md into this directory, and nothing else")
)

func TestMain(m *testing.M) {
	flag.Parse()
	code := m.Run()
	cluster.RemoveBinary()
	os.Exit(code)
}

// walk is the input of browser/walk.mjs.
type walk struct {
	URLs     []string `json:"urls"`
	Gateways []string `json:"gateways"`
	Control  string   `json:"control"`
	Pictures string   `json:"pictures"`
	Chromium string   `json:"chromium"`
	Clawd    string   `json:"clawd"` // the command
	Short    bool     `json:"short"`
	Extra    int      `json:"extra"` // agents beside the crowd
	Docs     string   `json:"docs,omitempty"`
}

func TestAPersonWalksThroughTheConsole(t *testing.T) {
	w := newWalk(t)
	extra := 100_000
	switch {
	case *docs != "":
		extra = 0 // only the crowd; otherwise the pictures would show the first second of the others
	case testing.Short():
		extra = 2_000
	}
	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Minute)
	defer cancel()
	s, err := Open(ctx, w.Clawd, t.TempDir(), extra, *docs == "") // The pictures show only real calls.
	if err != nil {
		t.Fatal(err)
	}
	defer s.end(t)
	crowd, leave := context.WithCancel(ctx)
	var playing sync.WaitGroup
	playing.Go(func() { s.Play(crowd) })
	if *docs != "" {
		playing.Go(func() { s.Surge(crowd) })
	}
	defer func() { leave(); playing.Wait() }()

	control := httptest.NewServer(s.controls(t))
	defer control.Close()
	w.Control = control.URL
	w.Extra = extra
	for i := range nodeNames {
		w.URLs = append(w.URLs, s.URL(i))
	}
	if *docs != "" {
		w.Docs = absolute(t, *docs, "")
	}
	w.run(ctx, t, "walk.mjs")
}

func newWalk(t *testing.T) *walk {
	chromium, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatalf("there is no browser: %v; `make ui-test` installs what is needed", err)
	}
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	return &walk{Chromium: chromium, Clawd: bin, Short: testing.Short(), Pictures: absolute(t, *pictures, "browser/pictures")}
}

func (w *walk) run(ctx context.Context, t *testing.T, script string) {
	told, err := json.Marshal(w)
	if err != nil {
		t.Fatal(err)
	}
	node := exec.CommandContext(ctx, "node", script)
	node.Dir = "browser"
	node.Env = append(os.Environ(), "WALK="+string(told))
	out, err := node.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatalf("the walk ended with %v; pictures are in %s", err, w.Pictures)
	}
}

func absolute(t *testing.T, path, otherwise string) string {
	t.Helper()
	if path == "" {
		path = otherwise
	}
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// controls lets the walk kill and start nodes: POST /kill/NAME, /start/NAME.
func (s *Stage) controls(t *testing.T) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		verb, name, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		n, err := s.Node(name)
		if err == nil && verb == "kill" {
			err = n.Kill()
		}
		if err == nil && verb == "start" {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err = n.Start(ctx)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

// end kills the nodes. A failed test prints their logs.
func (s *Stage) end(t *testing.T) {
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if t.Failed() {
		for _, n := range s.cluster.Nodes() {
			t.Logf("%s said:\n%s", n.Name, n.Log())
		}
	}
}
