package membership

import (
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/hashicorp/serf/serf"
)

const (
	// pingAttempts is how many pings a process must miss to count as suspended.
	pingAttempts = 3
	// maxDuplicates limits the members that are recorded with the name or the id of this node.
	maxDuplicates = 64
)

// noteDuplicate records a member with the name or the id of this node. It may be a process that
// has ended, for example an earlier one of this node at another address, so the caller of
// TakeDuplicates checks it with Confirm.
func (m *Membership) noteDuplicate(other *serf.Member, t Tags) {
	self := m.current()
	at := netip.AddrPortFrom(netip.MustParseAddr(other.Addr.String()).Unmap(), other.Port)
	switch {
	case other.Name != m.name && t.Node != self.Node, t.Run == self.Run, other.Status == serf.StatusLeft:
		return
	case at == m.transport.Advertise:
		return // this process has the address, so that one has ended
	}
	duplicate, err := m.describe(*other)
	if err != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.duplicates) < maxDuplicates {
		m.duplicates[duplicate.Run] = duplicate
	}
}

// TakeDuplicates returns the members noted since the last call.
func (m *Membership) TakeDuplicates() []Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	list := slices.Collect(maps.Values(m.duplicates))
	clear(m.duplicates)
	return list
}

// Confirm contacts the address of a duplicate and returns its current entry if the process there
// is that member. It is not if nobody answers, or if the address belongs to this process.
func (m *Membership) Confirm(o Member) (Member, bool) {
	at, err := netip.ParseAddrPort(o.Gossip)
	if err != nil || !m.Answers(o.Name, at) {
		return Member{}, false
	}
	m.mu.Lock()
	delete(m.duplicates, o.Run)
	m.mu.Unlock()
	if _, err := m.Serf.Memberlist().Join([]string{o.Gossip}); err != nil {
		return Member{}, false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now, found := m.duplicates[o.Run]
	delete(m.duplicates, o.Run)
	return now, found
}

// Outlived notes that gossip still lists an ended process under the name of this node.
func (m *Membership) Outlived(duplicate Member) {
	if duplicate.Name == m.name {
		m.unclaimed.Store(true)
	}
}

// ClaimName joins another member again if an ended process was listed under the name of this
// node. The others reject a new address for a name that they take for alive at another one,
// and cannot inform this node when they have noticed its end.
func (m *Membership) ClaimName() {
	if !m.unclaimed.Swap(false) {
		return
	}
	if to, found := Pick(m.Alive()); found {
		if _, err := m.Serf.Memberlist().Join([]string{to.Gossip}); err != nil {
			m.unclaimed.Store(true)
		}
	}
}

// Answers reports whether a process with a name runs at an address. A suspended process
// accepts connections but does not answer pings.
func (m *Membership) Answers(name string, at netip.AddrPort) bool {
	conn, err := m.transport.DialTimeout(at.String(), m.patience)
	if err != nil {
		return false
	}
	_ = conn.Close()
	for range pingAttempts {
		if _, err := m.Serf.Memberlist().Ping(name, net.UDPAddrFromAddrPort(at)); err == nil {
			return true
		}
	}
	return false
}
