package hold

// An earlier process of this node may have taken the settlement of a peer's hold that it did not know.
// The table lists all holds to which that can apply, whether they come from the disk or from a peer.

// Earlier is a hold that a peer has opened before this process began.
type Earlier struct {
	Tenant, Agent string
	ID            ID
}

// noteEarlier takes a part of a hold that is new to the table.
func (t *Table) noteEarlier(h *Hold, p *Part) {
	isOpening := p.Node == h.Opener && h.Opener != t.Node
	if isOpening && h.ID.Opened() < t.Started+t.Times.Skew.Milliseconds() {
		t.earlier = append(t.earlier, Earlier{h.Tenant, h.Agent, h.ID})
	}
}

// TakeEarlier returns some of the listed holds, the latest arrivals before the others.
func (t *Table) TakeEarlier(most int) []Earlier {
	rest := max(len(t.earlier)-most, 0)
	taken := t.earlier[rest:]
	t.earlier = t.earlier[:rest:rest]
	if rest == 0 {
		t.earlier = nil
	}
	return taken
}
