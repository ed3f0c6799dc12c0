//go:build system

package abuse

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/marked"
)

var (
	write = flag.String("write", "", "page whose table of attacks is written")
	only  = flag.String("only", "", "attacks to make: those whose names contain this")
)

func TestMain(m *testing.M) {
	if setting := os.Getenv(neighbourVariable); setting != "" {
		os.Exit(runNeighbour(setting))
	}
	flag.Parse()
	if testing.Short() {
		patience = 2 * time.Second
	}
	code := m.Run()
	cluster.RemoveBinary()
	os.Exit(code)
}

// attack is one way to abuse a node.
type attack struct {
	name  string
	tried string // for the table
	// run attacks for about the given time and returns the outcome for the table. It returns an error if the node did
	// not defend itself as documented.
	run func(s *stage, long time.Duration) (outcome string, err error)
}

var attacks = []attack{
	{"slow heads", "connections that send a header field now and then, or nothing", slowHeads},
	{"slow bodies", "bodies of the announced length that never get there", slowBodies},
	{"smuggling", "lengths that two readers may take for two: CL and TE, either twice, odd forms, bare line feeds; a request hidden behind each", smuggling},
	{"head flood", "heads of 10 MB, of 100,000 fields, of one long field", headFlood},
	{"body flood", "bodies announced and sent without end, with a key and without", bodyFlood},
	{"half bodies", "large bodies of many connections that stop before their end", halfBodies},
	{"agent names", "new agents without end, in batches", agentNames},
	{"path tricks", "dots, encoded slashes, NUL, absolute and very long targets", pathTricks},
	{"change streams", "many more change streams than are allowed", manyWatches},
	{"streams nobody reads", "change streams that are never read while values change", deafWatches},
	{"answers nobody reads", "pages of 4 MB asked for on many connections, never read", deafReaders},
	{"compressed bombs", "gzip and zstd bodies that would unpack to gigabytes, to the API and as merge pages", bombs},
	{"nested JSON", "values nested as deep as a body is long", nesting},
	{"merge pages", "pages, pulls and junk on the peer listener, without the secret", strangersPages},
	{"debug bundle", "everything that `clawd debug bundle` gathers with a key of another tenant", foreignBundle},
	{"guessed keys", "keys at random, and ids that exist with a wrong secret", guessedKeys},
	{"connections", "connections without end from two addresses", manyConnections},
	{"pipelining", "thousands of requests at once on a connection, read and not read", pipelining},
	{"handshakes", "TLS handshakes that stop half-way, and junk instead of one", handshakes},
	{"HTTP/2", "broken frames, floods of settings, pings, continuations and resets, windows that never open", brokenHTTP2},
}

func TestANodeSurvivesItsEnemiesAndServesTheOthers(t *testing.T) {
	long := 1500 * time.Millisecond
	if *write != "" {
		long = 6 * time.Second
	}
	if testing.Short() {
		long = 100 * time.Millisecond
	}
	s := newStage(t)
	var rows strings.Builder
	for _, a := range attacks {
		if !strings.Contains(a.name, *only) {
			continue
		}
		t.Run(strings.ReplaceAll(a.name, " ", "_"), func(t *testing.T) {
			rows.WriteString(s.suffer(t, a, long))
		})
	}
	s.inspect(t)
	if *write != "" && !t.Failed() {
		head := "| attack | tried | outcome | memory, MB | p99 of the neighbour |\n|---|---|---|--:|--:|\n"
		if err := marked.Rewrite(*write, "abuse", head+rows.String()); err != nil {
			t.Error(err)
		}
	}
}

// attempts is how often an attack is made at most.
const attempts = 5

// suffer runs one attack and a calm period of the same length, and returns a row of the table.
func (s *stage) suffer(t *testing.T, a attack, long time.Duration) string {
	t.Helper()
	var calm, under *visit
	var outcome string
	var peak int64
	// A vulnerable node fails each time. A machine that stalls beyond the short timeouts of this test may disconnect a
	// correct client, but hardly five times in a row.
	for try := 1; ; try++ {
		var err error
		calm = s.neighbour.during(func() { wait(long) })
		s.memory.reset()
		under = s.neighbour.during(func() { outcome, err = a.run(s, long) })
		peak = s.memory.peak()
		for _, v := range []*visit{calm, under} {
			if v.failed != nil || v.calls == 0 {
				err = errors.Join(err, fmt.Errorf("the neighbour made %d calls: %w", v.calls, v.failed))
			}
		}
		if err == nil {
			break
		}
		if try == attempts {
			t.Error(err)
			break
		}
		t.Logf("made again: %v", err)
		s.alive(t)
	}
	if peak > maxMemory {
		t.Errorf("the node took %d MB, want at most %d", peak>>20, int64(maxMemory>>20))
	}
	s.alive(t)
	t.Logf("%s; %d MB; the neighbour: %d calls, p99 %v, undisturbed %v", outcome, peak>>20, under.calls, under.p99(), calm.p99())
	return fmt.Sprintf("| %s | %s | %s | %d | ×%.1f |\n", a.name, a.tried, outcome, peak>>20,
		float64(under.p99())/float64(max(calm.p99(), 1)))
}
