package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hashicorp/serf/serf"

	"github.com/openclaw/clawd/internal/net/network"
)

// A node works beside the previous release, and beside no older one. Each release announces a
// revision, and a process with a revision below oldestRevision is outdated.
//
// This rule lets us delete the code that only served older peers. Without it, such a peer would
// misread what this release writes: a node of 0.7.0 ignores assignments, so it would give a paying
// customer the limits of the free plan, and nobody would be told.
//
// Suppose that a, b and c run 0.8.0, and an operator restarts a with this release. Before a opens
// its store, FindOutdated shows it that b and c are running, so a exits, and its data stay as 0.8.0
// has left them. If the operator stops all three first, nobody answers, and they start with this
// release. If c is then started with 0.8.0 by mistake, gossip lists it, but a and b treat it as an
// absent member: Others omits it, and package peering refuses its requests.
const (
	// Revision is the revision of this release. Raise it, and oldestRevision, after each release.
	Revision = 8

	oldestRevision = Revision - 1
	oldestRelease  = "0.11.0"
)

// ErrOutdated reports a running node of a release that this one cannot work beside.
var ErrOutdated = errors.New("this version works only beside release " + oldestRelease + " or later")

// IsOutdatedRevision reports whether a revision is older than the previous release.
func IsOutdatedRevision(revision int) bool { return revision < oldestRevision }

// IsOutdated reports whether the member runs a release before the previous one.
func (m Member) IsOutdated() bool { return IsOutdatedRevision(m.Revision) }

// revisionOf returns 0 for the releases that had no such tag.
func revisionOf(tags map[string]string) int {
	revision, _ := strconv.Atoi(tags[tagRevision])
	return revision
}

// DescribeOutdated returns an error that names outdated nodes, or nil if the list is empty. The
// caller adds the remedy.
func DescribeOutdated(list []Member) error {
	if len(list) == 0 {
		return nil
	}
	names := make([]string, len(list))
	for i, m := range list {
		names[i] = fmt.Sprintf("%s (build %s)", m.Name, m.Version)
	}
	slices.Sort(names)
	return fmt.Errorf("an older release runs on %s, and %w", strings.Join(names, ", "), ErrOutdated)
}

// RefuseToJoin returns the error of a starting node that has met outdated members, or nil.
func RefuseToJoin(outdated []Member) error {
	if err := DescribeOutdated(outdated); err != nil {
		return fmt.Errorf("%w: either stop all nodes and start them with this version, "+
			"or upgrade the running cluster one release at a time, up to %s", err, oldestRelease)
	}
	return nil
}

// Outdated lists the processes that gossip takes for alive, and whose release is too old for this
// version.
func (m *Membership) Outdated() (list []Member) {
	self := m.current()
	for _, s := range m.Serf.Members() {
		if s.Status != serf.StatusAlive || !IsOutdatedRevision(revisionOf(s.Tags)) {
			continue
		}
		if o, err := m.describe(s); err == nil && o.Run != self.Run {
			list = append(list, o)
		}
	}
	return list
}

// Survey asks the running nodes of a cluster for their releases. It does not join the cluster, so
// those nodes do not learn of the caller.
type Survey struct {
	Network network.Network
	Cluster string
	Key     []byte // of gossip; nil = not encrypted
}

// FindOutdated returns the outdated processes among the members that the nodes at some gossip
// addresses list. Gossip lists a killed process for several seconds, so a process counts only if
// it also answers at its own address.
func (s Survey) FindOutdated(ctx context.Context, addrs []string) (outdated []Member) {
	var mu sync.Mutex
	var lookups sync.WaitGroup
	asked := make(map[string]bool)
	var askLocked func(addr string)
	askLocked = func(addr string) {
		if asked[addr] || len(asked) == maxSurveyed {
			return
		}
		asked[addr] = true
		lookups.Go(func() {
			listed, _ := Lookup(ctx, s.Network, s.Cluster, s.Key, addr) // a stopped member gives no answer
			mu.Lock()
			defer mu.Unlock()
			for _, m := range listed {
				switch {
				case !m.IsOutdated():
				case m.Gossip == addr:
					outdated = append(outdated, m)
				default:
					askLocked(m.Gossip)
				}
			}
		})
	}
	mu.Lock()
	for _, addr := range addrs {
		askLocked(addr)
	}
	mu.Unlock()
	lookups.Wait()
	return outdated
}

// maxSurveyed bounds the connections of a survey. It is above the size of any supported cluster.
const maxSurveyed = 256
