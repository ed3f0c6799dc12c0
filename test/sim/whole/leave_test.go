package whole

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/virtual"
)

const leave = "POST /v1/cluster/leave"

func (s *site) mustLeave() {
	s.t.Helper()
	s.must(leave, "")
	<-s.exited
	if s.err != nil {
		s.t.Fatalf("%s has left with an error: %v", s.Name, s.err)
	}
}

func (s *site) mustStay() {
	s.t.Helper()
	if status, answer := s.call(leave, ""); status != http.StatusConflict || !strings.Contains(answer, "members forget") {
		s.t.Fatalf("leave on %s answered %d %s", s.Name, status, answer)
	}
	s.must("GET /readyz", "")
}

func TestACutOffNodeDoesNotLeave(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		sites := w.cluster("us1", "ap1")
		us, ap := sites[0], sites[1]
		w.Isolate("ap")
		ap.consume("ada", 20)
		ap.mustStay()
		w.Heal()
		w.meet(sites...)
		ap.mustLeave()
		if got := us.consumed("ada"); got != 20 {
			t.Errorf("the cluster has %d of 20 tokens", got)
		}
		us.mustLeave() // it is alone now
		if got := us.start().consumed("ada"); got != 20 {
			t.Errorf("after its leave, the last node has %d of 20 tokens", got)
		}
	})
}

func TestANodeBesideAStoppedMemberIsNotAlone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		sites := newWorld(t, 0).cluster("us1", "us2")
		sites[0].stop()
		sites[1].consume("ada", 20)
		sites[1].mustStay()
	})
}

func TestALeaveWaitsForAWeakLink(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		sites := newWorld(t, weakRate).cluster("eu1", "ap1")
		const documents = 20
		for i := range documents {
			sites[1].must(fmt.Sprint("PUT /v1/kv/", i), strings.Repeat("1", 100_000))
		}
		sites[1].mustLeave()
		for i := range documents {
			sites[0].must(fmt.Sprint("GET /v1/kv/", i), "")
		}
	})
}

func TestANodeThatIsCutOffWhileItLeavesRemainsAMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		sites := w.cluster("us1", "ap1")
		us, ap := sites[0], sites[1]
		ap.must(leave, "")
		w.Isolate("ap")
		ap.must("PUT /v1/kv/last", "1")
		<-ap.exited
		if ap.err == nil {
			t.Error("the process reports no error")
		}
		w.Heal()
		ap.start()
		within(t, time.Minute, "the last write arrives", func() bool { return us.succeeds("GET /v1/kv/last", "") })
	})
}

func TestTheRecipientOfACutOffRegionDoesNotLeave(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		sites := w.cluster("us1", "ap1", "ap2")
		w.Isolate("ap")
		sites[1].consume("ada", 20)
		sites[1].mustLeave()
		sites[2].mustStay()
		w.Heal()
		w.meet(sites[0], sites[2])
		sites[2].mustLeave()
		if got := sites[0].consumed("ada"); got != 20 {
			t.Errorf("the cluster has %d of 20 tokens", got)
		}
	})
}

func TestAMemberWithAFullDiskIsNoRecipient(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		sites := newWorld(t, 0).cluster("us1", "us2")
		pass(time.Minute) // us2 has all data of us1
		sites[1].fillDisk(24 << 20)
		pass(5 * time.Second)
		sites[0].mustStay()
		sites[1].freeDisk()
		sites[0].mustLeave()
	})
}
