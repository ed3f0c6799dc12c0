package node

import (
	"testing"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/test/virtual"
)

func TestARestoredNodeKeepsAnIdentityThatIsFixed(t *testing.T) {
	for _, fixedBy := range []string{"certificate", "confirmation"} {
		t.Run(fixedBy, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				ca := newAuthority(t)
				options := func(name, id string, join ...*Node) Options {
					o := peered(t, name, join...)
					if fixedBy == "certificate" {
						o.PeerTLS = ca.node(name, id)
					}
					return o
				}
				a := open(t, options("a", "00000000000000a1"))
				o := options("b", "00000000000000b2", a)
				b := open(t, o)
				waitReady(t, a, b)
				meet(t, a, b)
				putStrict(t, a, 100, a, b)
				eventually(t, "b uses its rights", func() bool { return consume(t, b, "x", 1) })
				settle(t, b)
				archive := archiveOf(t, b)
				closeNode(t, b)

				if _, err := RestoreWith(t.Context(), RestoreOptions{Source: archive, DataDir: o.DataDir, Replace: true}); err != nil {
					t.Fatal(err)
				}
				if fixedBy == "confirmation" {
					if err := datadir.Confirmed.Request(o.DataDir, ""); err != nil {
						t.Fatal(err)
					}
				}
				restored := open(t, o)
				waitReady(t, restored)
				if restored.ID() != b.ID() {
					t.Errorf("the node is %s, and was %s", restored.ID(), b.ID())
				}
				if fixedBy == "certificate" && consume(t, restored, "x", 1) {
					t.Error("the node uses rights that may be spent")
				}
			})
		})
	}
}
