package node

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/cluster/discovery"
	"github.com/openclaw/clawd/internal/cluster/membership"
)

// ErrOutdatedMember is wrapped by the error of a starting node that has met a running member of a
// release before the previous one.
var ErrOutdatedMember = membership.ErrOutdated

// surveyTimeout bounds the time that silent addresses add to the first start of this release.
const surveyTimeout = 3 * time.Second

// checkReleasesOfMembers ends the start if a running member is too old. It precedes the opening of
// the store, which may migrate the data, and gossip, which would make this node a member.
//
// A data directory that this release has already served is exempt. Its data are changed anyway, and
// one stray process of an old release must not keep a whole cluster from restarting. Such a node
// refuses that process, as a running node does.
func (n *Node) checkReleasesOfMembers(ctx context.Context) error {
	o := &n.options
	if note, _ := readIdentityNote(o.DataDir); o.Solitary || note.Revision == o.tuning.revision {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	survey := membership.Survey{Network: n.gossipNetwork(), Cluster: o.Cluster, Key: membership.PrimaryKey(o.DataDir, o.GossipKey)}
	outdated := survey.FindOutdated(ctx, n.knownAddresses(ctx))

	// Another cluster with the same name may now have the address of a former member.
	text, _ := os.ReadFile(clusterIDFile(o.DataDir))
	own := strings.TrimSpace(string(text))
	isForeign := func(m membership.Member) bool { return own != "" && m.ClusterID != 0 && m.ClusterID.String() != own }
	return membership.RefuseToJoin(slices.DeleteFunc(outdated, isForeign))
}

// knownAddresses returns the gossip addresses that --join and the data directory name. It ignores
// errors, because the search for peers meets and reports the same ones.
func (n *Node) knownAddresses(ctx context.Context) []string {
	var book map[string]string
	if text, err := os.ReadFile(addressBookFile(n.options.DataDir)); err == nil {
		_ = json.Unmarshal(text, &book)
	}
	addrs := slices.AppendSeq(membership.SnapshotAddresses(n.options.DataDir), maps.Values(book))
	sources, _ := discovery.Parse(n.options.Join, discovery.Environment{Now: n.clock.Date})
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout/2) // the rest is for the nodes
	defer cancel()
	for _, source := range sources {
		found, _ := source.Addresses(ctx)
		addrs = append(addrs, found...)
	}
	return addrs
}
