package whole

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/test/virtual"
)

// restoreScene is a cluster under strictPolicy, with a backup of its last node. That node has spent
// more rights since the backup.
type restoreScene struct {
	*world
	sites  []*site
	last   *site
	oldID  string
	backup []byte
	spent  int
}

const restoreBudget = 600 // of strictPolicy

func newRestoreScene(t *testing.T, names ...string) *restoreScene {
	r := &restoreScene{world: newWorld(t, 0)}
	r.requireKeys(false) // only an admin key may fetch a backup
	r.sites = r.cluster(names...)
	r.last = r.sites[len(r.sites)-1]
	r.oldID = r.last.ownID()
	r.last.must("PUT /v1/policies/bots", strictPolicy)
	pass(5 * time.Second)
	r.spend(r.last, 2)
	r.backup = []byte(r.last.must("POST /v1/backup/archive", ""))
	r.spend(r.last, 10)
	pass(5 * time.Second)
	return r
}

func (s *site) ownID() string { return s.member(s.Name).Node }

// spend asks for ten tokens several times, and returns how often the node has admitted them.
func (r *restoreScene) spend(s *site, calls int) (admitted int) {
	for range calls {
		if s.consume("bot-1", 10) {
			admitted++
			r.spent += 10
		}
	}
	return admitted
}

func (r *restoreScene) restore(s *site) {
	archive := filepath.Join(r.t.TempDir(), "backup.tar.gz")
	check(r.t, os.WriteFile(archive, r.backup, 0o600))
	_, err := node.RestoreWith(r.t.Context(), node.RestoreOptions{Source: archive, DataDir: s.DataDir, Replace: true})
	check(r.t, err)
}

// wantWholeBudget checks that the nodes are healthy, and admit exactly the rest of the budget.
func (r *restoreScene) wantWholeBudget() {
	r.t.Helper()
	for _, s := range r.sites {
		s.awaitHealth()
		s.must("PUT /v1/kv/probe?replicas=majority", "1")
	}
	for _, s := range r.sites {
		r.spend(s, restoreBudget/10)
	}
	if r.spent != restoreBudget {
		r.t.Errorf("the nodes have admitted %d of a budget of %d", r.spent, restoreBudget)
	}
}

func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { virtual.Test(t, test) })
}

func TestARestoredMemberReplacesItsPredecessor(t *testing.T) {
	for _, names := range [][]string{{"us1", "us2"}, {"us1", "us2", "eu3"}} {
		inBubble(t, fmt.Sprint(len(names), " nodes"), func(t *testing.T) {
			r := newRestoreScene(t, names...)
			r.last.stop()
			r.restore(r.last)
			if r.spend(r.last.start(), 1) != 1 {
				t.Error("the restored node is ready, and denies a call")
			}
			r.wantWholeBudget()
			if got := r.sites[0].standingOf(r.oldID); got != wire.StandingRemoved {
				t.Errorf("the old member is %s", got)
			}
		})
	}
}

func (s *site) standingOf(id string) string {
	for _, m := range get[wire.Cluster](s, "/v1/cluster").Members {
		if m.Node == id {
			return m.Standing
		}
	}
	return "unknown"
}

// The old member may still run behind a partition, unless the backup has replaced its original store.
func TestARestoredMemberForgetsNobodyWithoutProof(t *testing.T) {
	for name, isCopy := range map[string]bool{"empty disk": false, "copied disk": true} {
		inBubble(t, name, func(t *testing.T) {
			r := newRestoreScene(t, "us1", "us2", "eu3")
			lost := r.last
			lost.destroy()
			r.last = r.site(lost.Name, r.sites[0])
			r.sites[2] = r.last
			if isCopy {
				check(t, os.CopyFS(r.last.DataDir, os.DirFS(lost.DataDir)))
			}
			pass(15 * time.Second)
			r.restore(r.last)
			if r.spend(r.last.start(), 1) != 1 {
				t.Errorf("the restored node is ready, and denies a call. Its old ID is %s, and it sees %s", r.oldID, r.last.must("GET /v1/cluster", ""))
			}
			pass(time.Minute)
			if got := r.sites[0].standingOf(r.oldID); got == wire.StandingRemoved {
				t.Fatal("the old member was removed")
			}
			r.sites[0].must("POST /v1/cluster/forget", `{"member":"eu3","accept_risk":true}`)
			r.wantWholeBudget()
		})
	}
}

func TestNodesThatAreAllRestoredKeepTheirIdentities(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := newRestoreScene(t, "us1", "us2", "eu3")
		for _, s := range r.sites {
			s.destroy()
		}
		for i, lost := range r.sites {
			r.last = r.site(lost.Name, r.sites[:i]...)
			r.sites[i] = r.last
			r.restore(r.last)
		}
		for _, s := range r.sites {
			s.start().awaitProblem("rights", "clawd data confirm")
		}
		if got := r.last.ownID(); got != r.oldID {
			t.Errorf("the last node is %s, and was %s", got, r.oldID)
		}
		for _, s := range r.sites {
			if r.spend(s, 1) != 0 {
				t.Errorf("%s uses rights that may be spent", s.Name)
			}
			check(t, datadir.Confirmed.Request(s.DataDir, ""))
		}
		for _, s := range r.sites {
			s.stop()
			s.start()
		}
		r.last.awaitHealth()
		if r.spend(r.last, 1) != 1 {
			t.Error("the confirmed node denies a call")
		}
	})
}

// A few seconds after its start, a node has a filter of the idempotency keys, and no longer looks for the others.
func TestANodeKnowsAKeyByWhateverWayItHasGotIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := &restoreScene{world: newWorld(t, 0)}
		r.requireKeys(false)
		sites := r.cluster("us1", "us2")
		first, second := sites[0], sites[1]
		for step, happens := range []func(){
			func() {}, // The key comes from the peer.
			func() {
				second.stop()
				second.start()
			},
			func() {
				r.backup = []byte(second.must("POST /v1/backup/archive", ""))
				first.stop()
				second.stop()
				r.restore(second)
				second.start()
			},
		} {
			pass(6 * time.Second)
			agent := fmt.Sprint("bot-", step)
			call := func(s *site) { s.must("POST /v1/agents/"+agent+"/consume", `{"tokens":5}`, "Idempotency-Key", agent) }
			call(first)
			pass(3 * time.Second)
			happens()
			pass(6 * time.Second)
			call(second)
			if got := second.consumed(agent); got != 5 {
				t.Errorf("step %d: a repeated call of 5 tokens has cost %d", step, got)
			}
		}
	})
}
