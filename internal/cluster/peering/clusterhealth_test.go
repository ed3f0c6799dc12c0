package peering

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/replication"
)

func TestClocksThatDifferAreReported(t *testing.T) {
	t.Parallel()
	at := func(name string, skew time.Duration) replication.MemberInfo {
		return replication.MemberInfo{Name: name, State: replication.PeerAlive, ClockSkew: skew}
	}
	self := replication.MemberInfo{Name: "a", Self: true}
	for _, c := range []struct {
		members []replication.MemberInfo
		want    string
	}{
		{[]replication.MemberInfo{self, at("b", MaxSkew), at("c", -MaxSkew)}, ""},
		{[]replication.MemberInfo{self, at("b", 0), at("c", 24*time.Hour)}, "c is 24h0m0s ahead"},
		{[]replication.MemberInfo{self, at("b", -time.Minute), at("c", -time.Minute)}, "this node"},
		{[]replication.MemberInfo{self, {Name: "gone", Gone: "left", State: replication.PeerAlive, ClockSkew: time.Hour}}, ""},
	} {
		if got := describeSkew(c.members); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: %q, want %q", c.members, got, c.want)
		}
	}
}

func TestAFirewallIsNoDuplicateName(t *testing.T) {
	h := ClusterHealth{Exchange: &Exchange{IdleInterval: time.Second}}
	for name, want := range map[string]string{"b": "in both directions", "a": "another --name"} {
		members := []replication.MemberInfo{{Name: "a", Self: true}, {Name: name, State: replication.PeerFailed, Heard: true}}
		if got := h.describeFailed(members); !strings.Contains(got, want) {
			t.Errorf("a hears %s, which gossip lists as failed: %q", name, got)
		}
	}
}
