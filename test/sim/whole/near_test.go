package whole

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

func TestEdgeNodesChooseTheNearestRegion(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		sites := w.cluster("us1", "eu1", "ap1", "ap2")
		const edges = 8
		for i := range edges {
			edge := w.site(fmt.Sprint("ap", 10+i), sites[i%len(sites)])
			edge.Edge.Enabled = true
			edge.start()
		}
		wantHomes := func(when, region string) {
			t.Helper()
			list := get[wire.Cluster](sites[0], "/v1/cluster").Edges
			isElsewhere := func(e wire.Edge) bool { return !strings.HasPrefix(e.Home, region) }
			if len(list) != edges || slices.ContainsFunc(list, isElsewhere) {
				t.Errorf("%s, not all homes are in %s: %v", when, region, list)
			}
		}
		pass(5 * time.Second)
		wantHomes("at the start", "ap")
		pass(35 * time.Second)
		wantHomes("later", "ap")
		sites[2].stop()
		sites[3].stop()
		pass(10 * time.Second)
		wantHomes("without a neighbour", "us")
	})
}

func TestNewNodesLoadFromTheirRegion(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		sites := w.cluster("us1", "eu1", "ap1")
		for _, name := range []string{"us2", "eu2", "ap2", "eu3"} {
			s := w.site(name, sites[0])
			var donor string
			s.Loading = func(peer string, _ int64, _ bool) { donor = peer }
			s.start()
			if !strings.HasPrefix(donor, name[:2]) {
				t.Errorf("%s has loaded from %q", name, donor)
			}
		}
	})
}

func TestSnapshotsTravelCompressed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, weakRate)
		eu := w.site("eu1").start()
		for i := range 5000 {
			eu.consume(fmt.Sprint("user-", i), 1)
		}
		ap := w.site("ap1", eu)
		var size int
		ap.Loading = func(_ string, bytes int64, _ bool) { size = int(bytes) }
		ap.start()
		t.Logf("a snapshot of %d bytes took %d", size, w.Carried("eu", "ap"))
		if w.Carried("eu", "ap") > size/2 || ap.consumed("user-4999") != 1 {
			t.Error("the snapshot is too large, or incomplete")
		}
	})
}

func TestANodeFindsItsNeighbourBehindSilentAddresses(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		sites := w.cluster("eu1", "eu2", "eu3", "eu4", "ap1")
		returning := sites[4]
		returning.consume("ada", 1)
		returning.stop()
		neighbour := w.site("ap2", sites[0]).start()
		returning.Join = append(returning.Join, neighbour.GossipAddr)
		pass(10 * time.Second)
		w.Isolate("ap")
		neighbour.consume("bot", 600)
		if got := returning.start().consumed("bot"); got != 600 {
			t.Errorf("the ready node knows of %d of 600 tokens", got)
		}
	})
}

func TestRegionsMeetAgainAfterBothHaveRestarted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		eu, ap := w.site("eu1").start(), w.site("ap1").start()
		eu.must("POST /v1/cluster/join", fmt.Sprintf(`{"addresses":[%q]}`, ap.GossipAddr))
		w.meet(eu, ap)
		pass(5 * time.Second)
		w.Isolate("ap")
		pass(time.Minute)
		for _, s := range []*site{eu, ap, eu, ap} {
			s.stop()
			s.start()
		}
		w.Heal()
		w.meet(eu, ap)
	})
}

func TestMembersShowTheirRoundTripAndDelay(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		w.Connect("eu", "ap", faults.Link{RoundTrip: 250 * time.Millisecond})
		eu := w.cluster("eu1", "ap1")[0]
		pass(10 * time.Second)
		ap := eu.member("ap1")
		if ap.RoundTripMS == nil || ap.DelayMS == nil || *ap.RoundTripMS != 250 || *ap.DelayMS != 125 {
			t.Error(eu.must("GET /v1/cluster", ""))
		}
		if want := `clawd_peer_delay_seconds{peer="ap1"} 0.125`; !strings.Contains(eu.must("GET /metrics", ""), want) {
			t.Errorf("the metrics lack %s", want)
		}
		w.Isolate("ap")
		pass(time.Minute)
		if strings.Contains(eu.must("GET /metrics", ""), "clawd_peer_delay_seconds{") {
			t.Error("the metrics state a delay to a failed member")
		}
		if ap = eu.member("ap1"); ap.RoundTripMS != nil || ap.DelayMS != nil {
			t.Error("a failed member has a round trip or a delay")
		}
	})
}
