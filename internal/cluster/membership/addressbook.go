package membership

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/serf/serf"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/platform/task"
)

// AddressBook finds the members that the store names and gossip has lost. Serf's snapshot omits
// failed members, and Serf never calls a member that has left. So two sides of a partition would
// stay apart after their restarts.
type AddressBook struct {
	Members *Membership
	Cluster string
	Every   time.Duration
	// Wanted returns the other members according to the store.
	Wanted func() []crdt.NodeID
	// Load and Save keep the book across restarts.
	Load func() ([]byte, error)
	Save func([]byte) error

	addresses map[string]string // by node ID
}

const (
	// callRounds is the number of rounds between two calls to the lost members.
	callRounds = 5
	// askRounds is the number of first rounds that ask for unknown addresses. Later ones rarely do.
	askRounds = 10
)

// Run keeps the book, and calls the lost members, until ctx ends.
func (b *AddressBook) Run(ctx context.Context) error {
	if text, err := b.Load(); err == nil {
		_ = json.Unmarshal(text, &b.addresses) // gossip fills a damaged book again
	}
	for round := 0; ctx.Err() == nil; round++ {
		lost := b.update(ctx, round < askRounds || round%(askRounds*callRounds) == 0)
		if round%callRounds == 0 {
			var calls sync.WaitGroup
			for _, m := range Shuffled(lost)[:min(len(lost), joinsAtOnce)] {
				calls.Go(func() { b.call(ctx, m) })
			}
			calls.Wait()
		}
		task.Sleep(ctx, b.Every)
	}
	return nil
}

// update notes the present addresses, and returns the members that are not alive.
func (b *AddressBook) update(ctx context.Context, asks bool) (lost []Member) {
	alive := make(map[crdt.NodeID]string)
	for _, m := range b.Members.Alive() {
		alive[m.Node] = m.Gossip
	}
	addresses := make(map[string]string)
	for _, node := range b.Wanted() {
		addr := cmp.Or(alive[node], b.addresses[node.String()])
		if addr == "" && asks && len(alive) > 0 {
			addr = b.Members.askAddress(ctx, node)
		}
		if addr == "" {
			continue
		}
		addresses[node.String()] = addr
		if alive[node] == "" {
			lost = append(lost, Member{Node: node, Gossip: addr})
		}
	}
	b.Members.addresses.Store(&addresses)
	if maps.Equal(addresses, b.addresses) {
		return lost
	}
	text, err := json.Marshal(addresses)
	if err == nil {
		err = b.Save(text)
	}
	if err != nil {
		b.Members.log.Debug("cannot note the addresses of the members", "error", err)
		return lost
	}
	b.addresses = addresses
	return lost
}

// call joins an address only if it leads to the member. Another cluster may have the address now.
func (b *AddressBook) call(ctx context.Context, lost Member) {
	var key []byte
	if ring := b.Members.Keyring; ring != nil {
		key = ring.GetPrimaryKey()
	}
	listed, _ := Lookup(ctx, b.Members.transport.network, b.Cluster, key, lost.Gossip) // silence is the usual answer
	if slices.ContainsFunc(listed, func(m Member) bool { return m.Node == lost.Node }) {
		_, _ = b.Members.Join([]string{lost.Gossip}) // a later round tries again
	}
}

// A node that joins during a partition learns nothing about the other side from gossip. It asks its
// neighbours, because they may all have left when the partition ends.
const (
	addressQuery   = "address"
	addressTimeout = time.Second
)

// askAddress returns the address that another member has noted for a node, or "".
func (m *Membership) askAddress(ctx context.Context, node crdt.NodeID) string {
	query, err := m.Serf.Query(addressQuery, []byte(node.String()), &serf.QueryParam{Timeout: addressTimeout})
	if err != nil {
		return ""
	}
	defer query.Close()
	select {
	case answer := <-query.ResponseCh():
		if addr, err := netip.ParseAddrPort(string(answer.Payload)); err == nil {
			return addr.String()
		}
	case <-ctx.Done():
	}
	return ""
}

func (m *Membership) answerAddress(query *serf.Query) {
	if book := m.addresses.Load(); book != nil && query.Name == addressQuery {
		if addr := (*book)[string(query.Payload)]; addr != "" {
			_ = query.Respond([]byte(addr)) // the node asks again
		}
	}
}
