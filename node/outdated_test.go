package node

import (
	"errors"
	"maps"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/test/filetree"
	"github.com/openclaw/clawd/test/virtual"
)

// releasesAgo makes a node announce the revision of an earlier release. It still runs today's code,
// and so refuses outdated members, too. test/upgrade runs the real releases.
func releasesAgo(releases int, o Options) Options {
	o.tuning.revision = membership.Revision - releases
	return o
}

// stoppedMemberOf returns the options of a node that the last release has left, and that knows the
// gossip address of a peer only from its files.
func stoppedMemberOf(t *testing.T, peer Options) Options {
	n := openReady(t, releasesAgo(1, peer))
	o := peered(t, "b", n)
	b := openReady(t, releasesAgo(1, o))
	meet(t, n, b)
	consume(t, b, "x", 3)
	agree(t, n, b)
	closeNode(t, b)
	closeNode(t, n)
	o.Join = nil
	return o
}

func TestAStartingNodeExitsBesideAnOutdatedMemberAndKeepsItsData(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := peered(t, "a")
		a.GossipAddr = reserved(t, a.GossipAddr)
		b := stoppedMemberOf(t, a)
		old := openReady(t, releasesAgo(2, a))
		before := filetree.Read(t, b.DataDir)

		err := refused(t, b)
		if !errors.Is(err, ErrOutdatedMember) || !strings.Contains(err.Error(), "runs on a (") || !strings.Contains(err.Error(), "stop all nodes") {
			t.Errorf("the start ends with %v", err)
		}
		if !maps.Equal(before, filetree.Read(t, b.DataDir)) {
			t.Error("the start has changed the data directory")
		}
		empty := peered(t, "empty", old)
		if err := refused(t, empty); !errors.Is(err, ErrOutdatedMember) {
			t.Errorf("the start of an empty node ends with %v", err)
		}
		if _, err := os.Stat(datadir.Store(empty.DataDir)); err == nil || len(old.membership.Alive()) > 0 {
			t.Error("the empty node has created a store, or has joined")
		}

		closeNode(t, old) // a stopped member does not count
		b.SyncWait = patience / 100
		if got := consumed(t, openReady(t, b), "x"); got != 3 {
			t.Errorf("%d tokens are consumed, want 3", got)
		}
	})
}

func TestAnEmptyNodeBeginsNoClusterBesideAnOutdatedMemberThatStartsLater(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, b := releasesAgo(2, peered(t, "a")), peered(t, "b")
		a.GossipAddr = reserved(t, a.GossipAddr)
		b.Join = []string{a.GossipAddr}
		b.SyncWait = patience
		empty, err := Open(t.Context(), b)
		if err != nil {
			t.Fatal(err)
		}
		openReady(t, a)
		<-empty.Done()
		if err := empty.Close(t.Context()); !errors.Is(err, ErrOutdatedMember) {
			t.Errorf("the node ends with %v", err)
		}
	})
}

func TestARunningNodeRefusesAnOutdatedMemberAndKeepsServing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		first := peered(t, "a")
		a := openReady(t, first)
		o := peered(t, "b", a)
		b := openReady(t, o)
		meet(t, a, b)
		consume(t, a, "x", 1)
		agree(t, a, b)
		closeNode(t, b)

		b = open(t, releasesAgo(2, o))
		eventually(t, "the status names the member", func() bool {
			return strings.Contains(checkOf(t, a, health.ReasonMembers).Detail, "an older release runs on b")
		})
		eventually(t, "b learns the cause", func() bool {
			alive := b.membership.Alive()
			return len(alive) == 1 && strings.Contains(errorText(b.exchange.Pull(t.Context(), alive[0])), "start b with the version")
		})
		waitReady(t, b)
		consume(t, a, "x", 10)
		consume(t, b, "x", 100)
		settle(t, b)
		if got := consumed(t, a, "x"); got != 11 {
			t.Errorf("a counts %d tokens, want 11", got)
		}

		closeNode(t, a) // the stray process must not keep a from restarting
		first.Join = []string{b.GossipAddr()}
		a = openReady(t, first)
		closeNode(t, b)
		o.Join = []string{a.GossipAddr()}
		b = openReady(t, o)
		meet(t, a, b)
		agree(t, a, b)
		if got := consumed(t, a, "x"); got != 111 {
			t.Errorf("after the upgrade of b, a counts %d tokens, want 111", got)
		}
	})
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestEdgeNodesFollowTheSameRule(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		old := open(t, releasesAgo(2, asEdge(t, "old", openReady(t, peered(t, "a")))))
		eventually(t, "the outdated edge node states the cause", func() bool {
			status, body := edgeCaller{t: t}.send(old.HTTPAddr(), "GET /readyz")
			return status == http.StatusServiceUnavailable && strings.Contains(body, "an older release runs on old")
		})

		e, err := Open(t.Context(), asEdge(t, "e", openReady(t, releasesAgo(2, peered(t, "b")))))
		if err != nil {
			t.Fatal(err)
		}
		<-e.Done()
		if err := e.Close(t.Context()); !errors.Is(err, ErrOutdatedMember) {
			t.Errorf("the edge node ends with %v", err)
		}
	})
}
