package node

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/test/virtual"
)

// A server that has no secret but passes requests on to a member is not taken
// for that member.
func TestNoDataForARelay(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a, b := open(t, secretive(t, "a")), open(t, secretive(t, "b"))
		waitReady(t, a, b)
		relay := newCapture(t, func(w http.ResponseWriter, r *http.Request) {
			r.URL.Scheme, r.URL.Host, r.RequestURI = "http", b.PeerAddr(), ""
			resp, err := http.DefaultTransport.RoundTrip(r)
			if err != nil {
				panic(http.ErrAbortHandler)
			}
			defer func() { _ = resp.Body.Close() }()
			for name, values := range resp.Header {
				w.Header()[name] = values
			}
			w.WriteHeader(resp.StatusCode)
			_, _ = io.Copy(w, resp.Body)
		})
		m := b.asPeer()
		if _, err := a.client.Digest(t.Context(), m); err != nil {
			t.Fatalf("the member itself: %v", err)
		}
		m.Peer = relay.addr()
		if _, err := a.client.Merge(t.Context(), m, onePage(a.replica.Peers.IdlePage(a.now()))); err == nil {
			t.Error("a relay was taken for the member")
		}
		if got := relay.received(); len(got) != 1 || !strings.HasPrefix(got[0], "GET "+peering.AddressPath) {
			t.Errorf("the relay received %q", got)
		}
	})
}

// Nodes that know only the gossip key do not count for strict authentication, so they cannot cause a lockout. Members do
// count.
func TestStrangersDoNotLockOut(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, secretive(t, "a"))
		waitReady(t, a)
		open(t, strange(t, "b", a))
		open(t, strange(t, "c", a))
		eventually(t, "gossip lists both strangers", func() bool { return len(a.membership.Alive()) == 2 })
		eventually(t, "and has reported them", func() bool {
			a.peers.Mu.RLock()
			defer a.peers.Mu.RUnlock()
			return len(a.peers.Live) == 2
		})
		members := a.replica.Peers.Members(a.now())
		if !members.ReachesMajority(0) {
			t.Error("two strangers lock the node out")
		}
		if len(members) != 1 {
			t.Errorf("strangers count as members: %+v", members)
		}
		if alive, silent := a.peers.Count(); alive+silent != 0 {
			t.Errorf("%d and %d strangers are peers", alive, silent)
		}

		d := open(t, secretive(t, "d", a))
		waitReady(t, d)
		eventually(t, "a member counts", func() bool {
			alive, _ := a.peers.Count()
			return alive == 1 && len(a.replica.Peers.Members(a.now())) == 2
		})
	})
}

// An impostor that claims the run of a peer does not replace it.
func TestAnImpostorDoesNotReplaceAPeer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, secretive(t, "a"))
		b := open(t, secretive(t, "b", a))
		waitReady(t, a, b)
		eventually(t, "a has authenticated b", func() bool { return a.peers.IsAuthentic(b.id.run) })
		real := b.asPeer()
		fake := real
		fake.Name, fake.Peer = "fake", "127.0.0.1:1"
		for _, list := range [][]membership.Member{{real, fake}, {fake, real}} {
			a.peers.Update(list)
			if m, ok := a.peers.Find(b.id.run); !ok || m.Peer != real.Peer {
				t.Errorf("the peer is at %s, want %s", m.Peer, real.Peer)
			}
		}
	})
}
