//go:build system

package console

import (
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

func TestAnOperatorFindsAndUndoesAChangeInTheConsole(t *testing.T) {
	w := newWalk(t)
	s := &Stage{cluster: cluster.New(w.Clawd, t.TempDir())}
	defer s.end(t)
	if _, err := s.cluster.Add(nodeNames[0]); err != nil {
		t.Fatal(err)
	}
	w.URLs = append(w.URLs, s.URL(0))
	if err := s.cluster.StartAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.run(t.Context(), t, "audit.mjs")
}
