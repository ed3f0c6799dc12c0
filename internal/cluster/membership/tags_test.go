package membership

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/net/network"
)

func fullTags() Tags {
	long := strings.Repeat("a", network.MaxAddress-6) + ":65535"
	return Tags{
		Revision: Revision,
		Cluster:  ClusterHash("clawd"), ClusterID: 1<<64 - 1, Node: 1<<64 - 1, Run: 1<<64 - 1, Phase: health.Syncing.String(),
		HTTP: long, Peer: long, Version: strings.Repeat("v", 100), Defaults: "01234567",
	}
}

func TestTagsFitIntoAGossipMessage(t *testing.T) {
	t.Parallel()
	size := 1 + 3 // Serf's mark and the head of a msgpack map
	for k, v := range fullTags().Encode() {
		size += 3 + len(k) + 3 + len(v)
	}
	if size > 512 {
		t.Errorf("the longest tags take %d bytes, want at most 512", size)
	}
}

func TestTagsOfStrangersAreRefused(t *testing.T) {
	t.Parallel()
	whole := fullTags().Encode()
	own := ClusterHash("clawd")
	got, err := parseTags(whole, own)
	if err != nil || got.Node != fullTags().Node || got.Peer != fullTags().Peer {
		t.Fatalf("%+v, %v", got, err)
	}
	for _, c := range []struct {
		key, value string
		want       error
	}{
		{tagCluster, ClusterHash("other"), errForeignMember},
		{tagCluster, "", errForeignMember},
		{tagProtocol, "2-3", errProtocol},
		{tagProtocol, "0-0", errProtocol},
		{tagProtocol, "", errTags},
		{tagProtocol, "1", errTags},
		{tagNode, "", errTags},
		{tagNode, "0000000000000000", errTags},
		{tagNode, "xyz", errTags},
		{tagRun, "0", errTags},
		{tagPeer, strings.Repeat("a", network.MaxAddress) + ":1", errTags},
	} {
		m := maps.Clone(whole)
		m[c.key] = c.value
		if _, err := parseTags(m, own); !errors.Is(err, c.want) {
			t.Errorf("%s=%q: %v, want %v", c.key, c.value, err, c.want)
		}
	}
	if _, err := parseTags(nil, own); !errors.Is(err, errForeignMember) {
		t.Errorf("no tags: %v", err)
	}
	m := maps.Clone(whole)
	m[tagProtocol] = "1-9" // a newer one that still speaks ours
	if _, err := parseTags(m, own); err != nil {
		t.Errorf("a newer member: %v", err)
	}
}
