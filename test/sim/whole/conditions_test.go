package whole

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/virtual"
)

func (s *site) book(seat string) (status int, answer string) {
	return s.call("PUT /v1/kv/"+seat, s.Name, "If-None-Match", "*")
}

func (s *site) mustBook(seat string) {
	s.t.Helper()
	s.must("PUT /v1/kv/"+seat, s.Name, "If-None-Match", "*")
}

// mustRefuseBooking also checks that the refusal has had no effect.
func (s *site) mustRefuseBooking(seat string) {
	s.t.Helper()
	if status, answer := s.book(seat); status != http.StatusServiceUnavailable || !strings.Contains(answer, "clawd members forget") {
		s.t.Errorf("%s books %s: %d %s", s.Name, seat, status, answer)
	}
	if status, owner := s.call("GET /v1/kv/"+seat, ""); status != http.StatusNotFound {
		s.t.Errorf("%s has given %s to %s", s.Name, seat, owner)
	}
}

func TestACutOffNodeBooksOnlyForAClientThatAsksForOneReplica(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		sites := w.cluster("us1", "eu1", "ap1")
		us, ap := sites[0], sites[2]
		us.must("PUT /v1/kv/first?replicas=all", "1")
		w.Isolate("ap")
		pass(30 * time.Second)
		us.mustBook("seat")
		ap.mustRefuseBooking("seat")
		answer := ap.must("POST /v1/kv", `{"operations":[{"op":"put","key":"seat","value":"ap","if_none_match":"*"}]}`)
		if !strings.Contains(answer, `"status":503`) {
			t.Errorf("a batch gets %s", answer)
		}
		ap.mustBook("seat?replicas=1")
	})
}

func TestTwoNodesBookWhileTheyRestartInTurn(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		pair := newWorld(t, 0).cluster("us1", "us2")
		for i, s := range pair {
			other := pair[1-i]
			s.stop()
			other.mustBook("without-" + s.Name)
			s.start()
			if status, answer := s.book("without-" + s.Name); status != http.StatusPreconditionFailed {
				t.Errorf("%s books again after its restart: %d %s", s.Name, status, answer)
			}
		}
		pair[1].destroy()
		pass(30 * time.Second)
		pair[0].mustRefuseBooking("after-a-crash")
		pair[0].forget(pair[1])
		pair[0].mustBook("after-a-crash")
	})
}

// The first two nodes may start again without the third.
func TestTheLastOfThreeNodesBooksNothingAlone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		sites := newWorld(t, 0).cluster("us1", "us2", "us3")
		sites[0].stop()
		sites[2].mustBook("with-two")
		sites[1].stop()
		sites[2].mustRefuseBooking("alone")
	})
}

func TestTwoNodesThatStopAtOnceBookNothingAlone(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		pair := newWorld(t, 0).cluster("us1", "us2")
		pair[0].cancel()
		pair[1].stop()
		pair[0].stop()
		for _, s := range pair {
			s.start()
			pass(30 * time.Second)
			s.mustRefuseBooking("seat")
			s.stop()
		}
	})
}
