package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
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

// unfinished returns the options of a node that begins a cluster with the old formats.
func unfinished(t *testing.T, name string) Options {
	o := peered(t, name)
	o.Join = []string{reserved(t, o.GossipAddr)}
	o.StartAlone = true
	o.SyncWait = patience / 100
	return o
}

func TestANodeThatStartsWithoutItsPeersKeepsTheOldFormats(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		expectFormats(t, false, openReady(t, unfinished(t, "a")))
	})
}

func TestAnUpgradedClusterSwitchesOnlyByTheCommand(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		ofA := releasesAgo(1, unfinished(t, "a"))
		a := openReady(t, ofA)
		b := openReady(t, peered(t, "b", a))
		ofAbsent := peered(t, "absent", b)
		absent := openReady(t, ofAbsent)
		meet(t, a, b, absent)
		consume(t, a, "x", 3)
		agree(t, a, b, absent)
		expectFormats(t, false, a, b, absent)
		closeNode(t, absent)

		for range 2 {
			if detail := finishUpgrade(t, b); detail != "" {
				t.Fatal(detail)
			}
			expectFormats(t, true, a, b)
		}
		absent = openReady(t, ofAbsent)
		eventually(t, "the member that was absent follows", absent.membership.IsCompact)
		expectFormats(t, true, absent)
		closeNode(t, a)
		expectFormats(t, true, openReady(t, ofA))
	})
}

func TestTheUpgradeIsNotFinishedBesideAnOutdatedMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, unfinished(t, "a"))
		old := open(t, releasesAgo(2, peered(t, "old", a)))
		eventually(t, "gossip lists the member", func() bool { return len(a.membership.Outdated()) == 1 })
		if detail := finishUpgrade(t, a); !strings.Contains(detail, "an older release runs on old") {
			t.Errorf("beside an outdated member: %q", detail)
		}
		expectFormats(t, false, a)

		closeNode(t, old)
		eventually(t, "the command succeeds", func() bool { return finishUpgrade(t, a) == "" })
		expectFormats(t, true, a)
	})
}

func TestANewClusterAcceptsAMemberOfTheLastRelease(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := openReady(t, peered(t, "a"))
		b := openReady(t, releasesAgo(1, peered(t, "b", a)))
		meet(t, a, b)
		consume(t, b, "x", 3)
		agree(t, a, b)
		expectFormats(t, true, a, b)
		if got := consumed(t, a, "x"); got != 3 {
			t.Errorf("a has %d tokens of the last release, want 3", got)
		}
	})
}
