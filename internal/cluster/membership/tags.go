package membership

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/net/network"
)

// The supported versions of the synchronisation protocol. A member is accepted if the ranges
// overlap.
const (
	protocolMin = 1
	protocolMax = 1
)

// Serf sends a member's tags with every alive message and allows 512 bytes for
// all of them, hence the short keys.
const (
	tagCluster   = "c" // hash of the cluster's name
	tagClusterID = "g" // see clusterID; absent while there is none
	tagProtocol  = "v" // "min-max"
	tagNode      = "id"
	tagRun       = "r"
	tagPhase     = "s" // joining, syncing, ready, leaving
	tagHTTP      = "h" // host:port
	tagPeer      = "p" // host:port
	tagVersion   = "b" // of the build, for operators
	tagDefaults  = "d" // hash of the default policy
	tagRevision  = "f" // see Revision
	tagCopied    = "k" // see Tags.Copied; absent otherwise
	tagCompact   = "m" // always "1"; see Encode
)

var (
	errForeignMember = errors.New("member of another cluster")
	errProtocol      = errors.New("no protocol version in common")
	errTags          = errors.New("unreadable member tags")
)

// ClusterHash stands for the cluster's name in tags.
func ClusterHash(name string) string {
	sum := sha256.Sum256([]byte("clawd cluster\x00" + name))
	return hex.EncodeToString(sum[:6])
}

// Tags describe a member to the others, by Serf.
type Tags struct {
	Cluster   string // see ClusterHash
	ClusterID crdt.NodeID
	Node      crdt.NodeID
	Run       crdt.Origin
	Phase     string
	HTTP      string
	Peer      string
	Version   string
	// Defaults is the hash of the default policy.
	Defaults string
	Revision int // 0 for the releases that had no such tag
	// Copied states that the member has started on a copy or a backup, so it has no rights to strict
	// limits. Releases up to 0.9.0 never state it.
	Copied bool
}

// maxVersion is the length to which the version of a build is cut.
const maxVersion = 32

// Encode returns the tags in the form of Serf.
func (t Tags) Encode() map[string]string {
	m := map[string]string{
		tagCluster:  t.Cluster,
		tagProtocol: fmt.Sprintf("%d-%d", protocolMin, protocolMax),
		tagNode:     t.Node.String(),
		tagRun:      t.Run.String(),
		tagPhase:    t.Phase,
		tagHTTP:     t.HTTP,
		tagPeer:     t.Peer,
		tagVersion:  t.Version[:min(len(t.Version), maxVersion)],
		tagDefaults: t.Defaults,
		tagRevision: strconv.Itoa(t.Revision),
	}
	if t.ClusterID != 0 {
		m[tagClusterID] = t.ClusterID.String()
	}
	if t.Copied {
		m[tagCopied] = "1"
	}
	// A member of 0.11.0 with schema 5 stores the compact records of this node. The tag makes it
	// raise its schema, so that 0.9.0 refuses that store instead of showing too small a bill.
	m[tagCompact] = "1"
	return m
}

// parseTags checks the format of another member's tags. Their content is not trusted.
func parseTags(m map[string]string, cluster string) (Tags, error) {
	t := Tags{Cluster: m[tagCluster], Phase: m[tagPhase], HTTP: m[tagHTTP], Peer: m[tagPeer], Version: m[tagVersion], Defaults: m[tagDefaults]}
	if t.Cluster != cluster {
		return Tags{}, errForeignMember
	}
	if err := checkProtocol(m[tagProtocol]); err != nil {
		return Tags{}, err
	}
	t.Revision = revisionOf(m)
	t.Copied = m[tagCopied] != ""
	var err error
	if t.Node, err = crdt.ParseNodeID(m[tagNode]); err != nil || t.Node == 0 {
		return Tags{}, fmt.Errorf("%w: node id %q", errTags, m[tagNode])
	}
	if t.Run, err = crdt.ParseOrigin(m[tagRun]); err != nil || t.Run == 0 {
		return Tags{}, fmt.Errorf("%w: run %q", errTags, m[tagRun])
	}
	if text := m[tagClusterID]; text != "" {
		if t.ClusterID, err = crdt.ParseNodeID(text); err != nil {
			return Tags{}, fmt.Errorf("%w: cluster id %q", errTags, text)
		}
	}
	if _, _, err := network.SplitHostPort(t.Peer); err != nil || len(t.Peer) > network.MaxAddress {
		return Tags{}, fmt.Errorf("%w: peer address %q", errTags, t.Peer)
	}
	return t, nil
}

func checkProtocol(versions string) error {
	low, high, ok := strings.Cut(versions, "-")
	from, err1 := strconv.Atoi(low)
	to, err2 := strconv.Atoi(high)
	if !ok || err1 != nil || err2 != nil {
		return fmt.Errorf("%w: protocol range %q", errTags, versions)
	}
	if to < protocolMin || from > protocolMax {
		return fmt.Errorf("%w: the member supports %s, this node %d-%d", errProtocol, versions, protocolMin, protocolMax)
	}
	return nil
}
