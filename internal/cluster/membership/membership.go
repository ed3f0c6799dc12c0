package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/serf"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Presence is whether a member is alive, as gossip knows it.
type Presence int

const (
	Alive Presence = iota
	Failed
	Left
)

// Member is one other node, as Serf and its tags describe it.
type Member struct {
	Node      crdt.NodeID
	Name      string
	Run       crdt.Origin
	ClusterID crdt.NodeID // 0 = none
	Presence  Presence
	Phase     string
	HTTP      string
	Peer      string
	Gossip    string
	Version   string
	Defaults  string // hash of its default policy
	Revision  int    // see Revision
	Copied    bool   // see Tags.Copied
}

// Membership is the view that this node has of the cluster.
type Membership struct {
	log       *slog.Logger
	Serf      *serf.Serf
	transport *Transport
	Keyring   *memberlist.Keyring // nil = gossip is not encrypted
	name      string
	cluster   string
	clusterID *ClusterID
	patience  time.Duration // timeout of a member that is asked whether it runs

	// announcing is a lock that is taken before mu, and held during a broadcast. The virtual time
	// of a test would stand still while a goroutine waits for a sync.Mutex.
	announcing chan struct{}
	joining    chan struct{} // likewise, for the lock of Serf.Join

	mu         sync.Mutex
	tags       Tags
	duplicates map[crdt.Origin]Member // other processes that claim this node's name or id, by run
	yielded    bool                   // the name belongs to another process
	foreign    report.LogLimiter      // the line about members of other clusters

	udp       udpWatch
	addresses atomic.Pointer[map[string]string] // of the AddressBook

	refused   atomic.Int64 // members turned away by NotifyMerge
	unclaimed atomic.Bool  // an earlier process is listed under this node's name

	Changed chan struct{} // one pending look is enough
	events  chan serf.Event
	wg      sync.WaitGroup
}

// Config has the settings of Open.
type Config struct {
	Name                       string
	Cluster                    string
	ClusterID                  *ClusterID
	Dir                        string // of the snapshot file
	Key                        []byte
	Tags                       Tags
	Solitary                   bool // no other member will ever join
	Transport                  *Transport
	ProbeInterval, ForgetAfter time.Duration
	Log                        *slog.Logger
}

// eventBuffer is Serf's event channel; a full one would block gossip.
const eventBuffer = 512

// leaveTimeout bounds each of the two broadcasts of a graceful leave, and
// leavePropagate is how long the leaver then still answers probes.
const (
	leaveTimeout   = 2 * time.Second
	leavePropagate = 300 * time.Millisecond
)

// Open starts gossip. It closes the transport if it fails.
func Open(c Config) (*Membership, error) {
	m := &Membership{
		log: c.Log, transport: c.Transport, name: c.Name, cluster: c.Tags.Cluster, clusterID: c.ClusterID, tags: c.Tags,
		patience:   c.ProbeInterval / 2,
		duplicates: make(map[crdt.Origin]Member),
		announcing: make(chan struct{}, 1),
		joining:    make(chan struct{}, 1),
		Changed:    make(chan struct{}, 1),
		events:     make(chan serf.Event, eventBuffer),
	}
	var err error
	if m.Keyring, err = OpenKeyring(c.Dir, c.Key, c.Log); err != nil {
		return nil, errors.Join(err, c.Transport.Shutdown())
	}
	c.Transport.serve()
	s, err := serf.Create(m.serfConfig(c))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("gossip: %w", err), c.Transport.Shutdown())
	}
	m.Serf = s
	m.wg.Go(m.drainEvents)
	return m, nil
}

func (m *Membership) serfConfig(c Config) *serf.Config {
	logger := log.New(gossipLog{c.Log, &m.udp}, "", 0)

	list := memberlist.DefaultLANConfig()
	list.Transport = c.Transport
	list.Logger = logger
	list.Label = c.Cluster
	list.Keyring = m.Keyring
	list.TCPTimeout = 3 * max(time.Second, c.ProbeInterval)
	list.ProbeInterval = c.ProbeInterval
	list.ProbeTimeout = c.ProbeInterval / 2
	list.GossipInterval = min(list.GossipInterval, c.ProbeInterval/2)
	// A node that comes back elsewhere keeps its name once it is known dead.
	list.DeadNodeReclaimTime = time.Nanosecond

	conf := serf.DefaultConfig()
	conf.NodeName = c.Name
	conf.Tags = c.Tags.Encode()
	conf.EventCh = m.events
	conf.MemberlistConfig = list
	conf.Logger = logger
	conf.Merge = m
	conf.ValidateNodeNames = true
	// Serf's way to settle a conflict is a vote that can end the older node. Here
	// the later one does not start, see peering.Duplicates.
	conf.EnableNameConflictResolution = false
	conf.KeyringFile = KeyringFile(c.Dir)
	conf.SnapshotPath = snapshotFile(c.Dir)
	conf.RejoinAfterLeave = true
	conf.DisableCoordinates = true
	conf.BroadcastTimeout = leaveTimeout
	conf.LeavePropagateDelay = leavePropagate
	conf.ReconnectInterval = 5 * c.ProbeInterval
	// A silent member is one until it is forgotten, so Serf must not drop it first.
	conf.ReconnectTimeout = c.ForgetAfter
	if c.Solitary {
		list.GossipInterval = 0
		conf.SnapshotPath = ""
	}
	return conf
}

func snapshotFile(dataDir string) string { return filepath.Join(dataDir, "gossip.snapshot") }

// NotifyMerge implements serf.MergeDelegate: it sees every member before it is
// taken into the list, when two nodes first meet and with each alive message.
// It refuses those of other clusters and of other protocols.
//
// A list can contain members of this cluster and of another one if a node without a
// cluster id has accepted both. Then it is not refused, or this node would lose that
// member: memberlist asks again for each member that is alive.
func (m *Membership) NotifyMerge(members []*serf.Member) error {
	var foreign error
	ours := false
	for _, other := range members {
		t, err := parseTags(other.Tags, m.cluster)
		if err != nil {
			m.refused.Add(1)
			return fmt.Errorf("member %s: %w", other.Name, err)
		}
		if m.clusterID.Differs(t.ClusterID) {
			foreign = fmt.Errorf("member %s at %s: %w", other.Name, other.Addr, m.clusterID.Refusal(t.ClusterID))
			continue
		}
		ours = ours || t.ClusterID != 0
		m.noteDuplicate(other, t)
	}
	if foreign == nil || ours {
		return nil
	}
	m.refused.Add(1)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.foreign.Log(m.log, slog.LevelWarn, time.Now(), "rejected a node of another cluster", "reason", foreign)
	return foreign
}

// drainEvents empties the channel of Serf at once, since a full one blocks gossip. The
// receiver of Changed then reads the member list, once for any number of events.
func (m *Membership) drainEvents() {
	for {
		select {
		case event := <-m.events:
			if query, ok := event.(*serf.Query); ok {
				m.answerAddress(query)
			} else {
				task.Signal(m.Changed)
			}
		case <-m.Serf.ShutdownCh():
			return
		}
	}
}

// Stopped is closed when Serf has ended, for example because another node has the same name.
func (m *Membership) Stopped() <-chan struct{} { return m.Serf.ShutdownCh() }

// Others lists the other members by node id: every live process, and one entry for a node
// without any. Serf lists a node twice after it was renamed; then the live entry counts. Two
// live processes with one node id run on copies of a data directory; each has rows that the
// other lacks. The list omits the processes with which this node must exchange no data; see
// Outdated.
func (m *Membership) Others() []Member {
	var list []Member
	silent := make(map[crdt.NodeID]Member)
	self := m.current()
	for _, s := range m.Serf.Members() {
		o, err := m.describe(s)
		if err != nil || o.Run == self.Run || o.IsOutdated() {
			continue
		}
		if o.Node == self.Node {
			continue // an earlier process, or one on a copy of the data: see peering.Duplicates
		}
		if o.Presence == Alive {
			list = append(list, o)
			continue
		}
		if old, ok := silent[o.Node]; !ok || o.Presence < old.Presence {
			silent[o.Node] = o
		}
	}
	for _, o := range list {
		delete(silent, o.Node)
	}
	list = slices.AppendSeq(list, maps.Values(silent))
	slices.SortFunc(list, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Run, b.Run))
	})
	return list
}

func (m *Membership) describe(s serf.Member) (Member, error) {
	t, err := parseTags(s.Tags, m.cluster)
	if err != nil {
		return Member{}, err
	}
	if m.clusterID.Differs(t.ClusterID) {
		return Member{}, errForeignMember
	}
	o := Member{
		Node: t.Node, Name: s.Name, Run: t.Run, ClusterID: t.ClusterID, Phase: t.Phase, HTTP: t.HTTP, Peer: t.Peer, Version: t.Version,
		Defaults: t.Defaults, Revision: t.Revision, Copied: t.Copied,
		Gossip:   net.JoinHostPort(s.Addr.String(), strconv.Itoa(int(s.Port))),
		Presence: Failed,
	}
	switch s.Status {
	case serf.StatusAlive, serf.StatusLeaving:
		o.Presence = Alive
	case serf.StatusLeft:
		o.Presence = Left
	case serf.StatusFailed:
		// Serf forgets a leave if the node refutes a suspicion afterwards, and sends none if it suspects all others. A node that has
		// begun to drain never serves again.
		if t.Phase == health.Draining.String() {
			o.Presence = Left
		}
	}
	return o, nil
}

func (m *Membership) current() Tags {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tags
}

// SetCopied sets Tags.Copied, which the next announcement sends.
func (m *Membership) SetCopied(copied bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tags.Copied = copied
}

// Announce sends the phase and the cluster id of this node. It reads them after it has the
// lock: Serf changes tags one call at a time, and an older phase must not replace a newer one.
func (m *Membership) Announce(current func() health.Phase) {
	m.announcing <- struct{}{}
	defer func() { <-m.announcing }()
	m.mu.Lock()
	m.tags.Phase, m.tags.ClusterID = current().String(), m.clusterID.Get()
	encoded, yielded := m.tags.Encode(), m.yielded
	m.mu.Unlock()
	if yielded {
		return // the others would take the process that keeps the name for draining
	}
	if err := m.Serf.SetTags(encoded); err != nil {
		m.log.Warn("gossip: the phase was not announced", "phase", encoded[tagPhase], "error", err)
	}
}

// Alive lists the other members that are alive.
func (m *Membership) Alive() []Member {
	return slices.DeleteFunc(m.Others(), func(o Member) bool { return o.Presence != Alive })
}

// Lists reports whether a node that is not alive has a name in gossip. Another node may have
// taken the name.
func (m *Membership) Lists(node crdt.NodeID, name string) bool {
	return slices.ContainsFunc(m.Others(), func(o Member) bool { return o.Node == node && o.Name == name && o.Presence != Alive })
}

// Forget makes Serf list a failed member as left.
func (m *Membership) Forget(name string) error { return m.Serf.RemoveFailedNode(name) }

// Leave informs the others that this node stops, and waits until they know. Gossip
// identifies members by name, so a process whose name belongs to another one must not send
// this message: that one would be removed.
func (m *Membership) Leave() error {
	m.mu.Lock()
	yielded := m.yielded
	m.mu.Unlock()
	if yielded {
		return nil
	}
	return m.Serf.Leave()
}

// Yield marks the name as that of the process that had it first, see Leave.
func (m *Membership) Yield() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.yielded = true
}

// Interrupt aborts attempts to reach others that are in progress.
func (m *Membership) Interrupt() { m.transport.interrupt() }

// Close ends gossip. Without Leave before it, the others take this node for failed.
func (m *Membership) Close() error {
	err := m.Serf.Shutdown()
	m.wg.Wait()
	return err
}

// gossipLog passes the log lines of Serf and memberlist to slog. Their information level
// covers every probe and join, so it becomes debug.
type gossipLog struct {
	log *slog.Logger
	udp *udpWatch
}

func (g gossipLog) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	g.udp.read(text, time.Now())
	level := slog.LevelInfo
	for _, l := range gossipLevels {
		if rest, ok := strings.CutPrefix(text, l.prefix); ok {
			text, level = strings.TrimSpace(rest), l.level
			break
		}
	}
	g.log.Log(context.Background(), level, text)
	return len(line), nil
}

var gossipLevels = []struct {
	prefix string
	level  slog.Level
}{
	{"[DEBUG]", slog.LevelDebug},
	{"[INFO]", slog.LevelDebug},
	// These lines are for debugging. Operators see their effect as the state of a member or as a degraded reason.
	{"[WARN]", slog.LevelDebug},
	{"[ERR]", slog.LevelInfo},
	{"[ERROR]", slog.LevelInfo},
}

// Pick returns a random member.
func Pick(list []Member) (Member, bool) {
	if len(list) == 0 {
		return Member{}, false
	}
	return list[rand.IntN(len(list))], true
}

// Shuffled returns the members in random order.
func Shuffled(list []Member) []Member {
	list = slices.Clone(list)
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}
