package rights

import "slices"

// Some schedules have a limit of concurrency in place of the budget, and some have a budget with rollover. The places of a
// roster are an allowance, too: its "period" is the negative version of the roster.

const simRollover = 5 * simToken

// presentAllowance returns the period of the allowance from which a node admits requests.
func (w *simWorld) presentAllowance(p *simNode) int64 {
	if w.places {
		w.refresh(p)
		_, roster := p.shares.Places(simSize, simSeed)
		return -int64(max(roster, 1))
	}
	p.period = max(p.period, w.wallOf(p)/simPeriod*simPeriod)
	w.rollOver(p, p.period)
	return p.period
}

// placesOf is allowanceOf for the places of a roster.
func (w *simWorld) placesOf(p *simNode, period int64) (*simAllowance, int64) {
	part, roster := p.shares.Places(simSize, simSeed)
	if -int64(roster) != period {
		part = Closed
	}
	if len(p.allowances) == 0 {
		p.allowances = append(p.allowances, simAllowance{})
	}
	s := &p.allowances[0]
	if period > s.start { // an earlier roster
		return &simAllowance{}, Closed
	}
	if period < s.start && part == Closed { // a roster that this node does not use yet
		return &simAllowance{}, Closed
	}
	if period < s.start && w.mistake != transfersOutliveRoster {
		s.Transfers = nil
	}
	s.start = period
	return s, part
}

// statePlaces does what each tick of a node does about concurrency.
func (w *simWorld) statePlaces(p *simNode) {
	if !w.places {
		return
	}
	p.rosters.StatePlaces(func() []Occupied {
		hidesLoans := w.mistake == borrowedHoldsNotStated && p.rosters.own.placeless() && p.rosters.own.Places.Roster == 1
		if len(p.allowances) == 0 || w.mistake == openHoldsNotStated || hidesLoans {
			return nil
		}
		return []Occupied{{Seed: simSeed, Open: p.allowances[0].Used, Size: simSize}}
	})
}

// beginBorrowing lets a node join or return while another one is down.
func (w *simWorld) beginBorrowing() {
	first, last := w.nodes[0], w.nodes[len(w.nodes)-1]
	change := func() {
		w.settle()
		w.propose(first)
		w.settle()
		w.settle()
	}
	if len(w.nodes) > 2 && w.oneIn(2) {
		last.rosters.own.Leaving = last.rosters.Version()
		last.rosters.changed()
		change()
		last.rosters.own.Leaving = 0
		last.rosters.changed()
	} else {
		w.join()
	}
	w.nodes[1].running = false
	change()
	borrower := w.nodes[len(w.nodes)-1]
	for _, lender := range w.nodes {
		if lender.running && lender != borrower {
			w.give(lender, &simMessage{from: borrower.id, period: w.presentAllowance(borrower), need: int64(w.n(7)) * simToken})
			w.flush(lender)
		}
	}
	w.answerAll()
	if w.oneIn(2) {
		w.drain(borrower)
	}
}

// endHold ends a hold of a node, whose client may never have received the answer.
func (w *simWorld) endHold(p *simNode) {
	if len(p.allowances) > 0 && p.allowances[0].Used > 0 && len(p.admitted) == 0 {
		p.allowances[0].Used -= simToken
		p.held = min(p.held, p.allowances[0].Used)
	}
}

// hold gives places to a client. The holds of a forgotten node have ended.
func (w *simWorld) hold(p *simNode, places int64) {
	p.held += places
	var open int64
	for _, o := range w.nodes {
		if !slices.Contains(w.gone, o.id) {
			open += o.held
		}
	}
	w.mostOpen = max(w.mostOpen, open)
}

// rollOver moves a node's part of the rollover into a period.
func (w *simWorld) rollOver(p *simNode, period int64) {
	if w.rollover == 0 {
		return
	}
	w.allowanceOf(p, period) // so that the list does not grow below
	from, part := w.allowanceOf(p, period-simPeriod)
	to, _ := w.allowanceOf(p, period)
	moved, _ := to.Carry(&from.Allowance, part, p.shares.Budget(period, w.rollover, simToken, simSeed))
	if w.mistake == carryStaysInPeriod {
		from.Used -= moved
	}
}

// budgetExceeded checks each period with what the ones before it have left.
func (w *simWorld) budgetExceeded() bool {
	for period := range w.budgets {
		if w.budgets[period] > simSize+w.carryInto(period) {
			return true
		}
	}
	return false
}

func (w *simWorld) carryInto(period int64) int64 {
	before := period - simPeriod
	if _, used := w.budgets[before]; !used {
		return w.rollover
	}
	return min(simSize+w.carryInto(before)-w.budgets[before], w.rollover)
}
