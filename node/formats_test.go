package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/test/virtual"
)

// finishUpgrade returns why the node refuses to finish the upgrade, or "".
func finishUpgrade(t *testing.T, n *Node) (refusal string) {
	t.Helper()
	if err := (&public{n: n}).FinishUpgrade(t.Context()); err != nil {
		return err.Error()
	}
	return ""
}

func expectFormats(t *testing.T, isCompact bool, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		_, view := call[wire.Cluster](t, http.MethodGet, n.HTTPAddr(), "/v1/cluster", nil)
		if n.store.HasCompactFormats() != isCompact || n.membership.IsCompact() != isCompact || view.UpgradeUnfinished == isCompact {
			t.Errorf("%s: store %v, gossip %v, upgrade unfinished %v; want the compact formats: %v",
				n.Name(), n.store.HasCompactFormats(), n.membership.IsCompact(), view.UpgradeUnfinished, isCompact)
		}
	}
}

func TestANewClusterHasTheCompactFormatsAtOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, peered(t, "a"))
		expectFormats(t, true, a, openReady(t, peered(t, "b", a)))
	})
}

func TestNewNodesThatOnlyFindEachOtherHaveTheCompactFormats(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, b := peered(t, "a"), peered(t, "b")
		a.GossipAddr, b.GossipAddr = reserved(t, a.GossipAddr), reserved(t, b.GossipAddr)
		a.Join, b.Join = []string{b.GossipAddr}, []string{a.GossipAddr}
		a.SyncWait, b.SyncWait = patience, patience
		first, err := Open(t.Context(), a)
		if err != nil {
			t.Fatal(err)
		}
		defer closeNode(t, first)
		second := openReady(t, b)
		<-first.Ready()
		expectFormats(t, true, first, second)
	})
}

func TestANodeThatStartsWithoutItsPeersKeepsTheOldFormats(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.Join, o.StartAlone, o.SyncWait = []string{reserved(t, o.GossipAddr)}, true, patience/100
		expectFormats(t, false, openReady(t, o))
	})
}

func TestAnUpgradedClusterSwitchesOnlyByTheCommandAndWithAllMembers(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ofA := peered(t, "a")
		a := openReady(t, releasesAgo(1, ofA))
		b := openReady(t, peered(t, "b", a))
		meet(t, a, b)
		consume(t, a, "x", 3)
		agree(t, a, b)
		expectFormats(t, false, a, b)
		if detail := finishUpgrade(t, b); !strings.Contains(detail, "the member a runs") {
			t.Errorf("beside the last release: %q", detail)
		}
		closeNode(t, a)
		if detail := finishUpgrade(t, b); !strings.Contains(detail, "the member a ") {
			t.Errorf("while it is stopped: %q", detail)
		}
		expectFormats(t, false, b)

		ofA.Join = []string{b.GossipAddr()}
		a = openReady(t, ofA)
		meet(t, a, b)
		expectFormats(t, false, a, b)
		for range 2 {
			if detail := finishUpgrade(t, b); detail != "" {
				t.Fatal(detail)
			}
			expectFormats(t, true, a, b)
		}
		closeNode(t, a)
		expectFormats(t, true, openReady(t, ofA))
	})
}

func TestAFounderThatMeetsAClusterInItsUpgradeDoesNotSplitIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		old := openReady(t, releasesAgo(1, peered(t, "old")))
		upgraded := openReady(t, peered(t, "upgraded", old))
		meet(t, old, upgraded)
		founder := openReady(t, peered(t, "founder"))
		if _, err := founder.membership.Join([]string{upgraded.GossipAddr()}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the founder names the old member", func() bool {
			return founder.health.IsDegraded(health.ReasonMembers) && strings.Contains(strings.Join(founder.health.Details(), " "), "runs on old (")
		})
		consume(t, old, "x", 3)
		agree(t, old, upgraded)
		expectFormats(t, false, old, upgraded)
		if got := consumed(t, upgraded, "x"); got != 3 {
			t.Errorf("the upgraded node has %d tokens of the old one, want 3", got)
		}
	})
}
