package membership

// The compact formats store a metered call in half as many records, but release 0.9.0 would show
// too small a bill for them. So a new cluster writes them at once, and an upgraded one only after
// its operator has finished the upgrade. Each node stores that fact in the schema of its store,
// announces it in gossip, and adopts it from any peer that announces it.
//
// Every release that may be a member reads both formats, so nodes with different formats exchange
// data as usual. The old formats only keep the way back open: the operator can return to 0.10.0,
// and from there to 0.9.0.

// IsCompact returns Tags.Compact of this node.
func (m *Membership) IsCompact() bool { return m.current().Compact }

// SetCompact sets Tags.Compact, which the next announcement sends.
func (m *Membership) SetCompact() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tags.Compact = true
}
