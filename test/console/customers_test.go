//go:build system

package console

import (
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

func TestTheConsoleSparesANodeWithManyCustomers(t *testing.T) { walkOnOneNode(t, "customers.mjs") }

func TestTheConsoleShowsAnOperatorsMistakes(t *testing.T) { walkOnOneNode(t, "mistakes.mjs") }

func TestTheConsoleReconcilesAPrepaidBalance(t *testing.T) { walkOnOneNode(t, "credit.mjs") }

func TestAFormChangesOnlyWhatItsUserChanged(t *testing.T) { walkOnOneNode(t, "forms.mjs") }

func TestEachActionSurvivesADoubleClickALostAnswerAndAnotherUser(t *testing.T) {
	walkOnOneNode(t, "actions.mjs")
}

func TestEachListReachesTenPagesOfRows(t *testing.T) { walkOnOneNode(t, "lists.mjs") }

func TestAUserKeepsTheirPlaceAndTheirInput(t *testing.T) { walkOnOneNode(t, "place.mjs") }

// walkOnOneNode runs a script of the browser against a new node.
func walkOnOneNode(t *testing.T, script string) {
	t.Helper()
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
	w.run(t.Context(), t, script)
}
