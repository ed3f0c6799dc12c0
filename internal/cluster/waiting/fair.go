package waiting

import (
	"slices"
	"time"
)

// Share is the claim of a team or an agent on a pool.
type Share struct {
	Name      string
	Team      bool
	Weight    float64
	Guarantee float64 // tokens a second
}

// party is the pool, a team or an agent in the fair order. Among the members of a party, those
// within their guarantees go first, and then the one that has received the fewest weighted tokens.
type party struct {
	Share
	parent  *party
	members map[memberName]*party
	waiting []*party // the members with calls that wait

	served float64 // tokens ÷ weight
	// clock is what the member that was served last had received before. A member that begins to
	// wait starts from there, so that it gets no credit for its idle time.
	clock           float64
	guaranteedUntil int64 // up to when the guarantee has paid for the tokens so far, ns
	usedAt          int64

	agentCalls
}

type memberName struct {
	name string
	team bool
}

const (
	// guaranteeBurst is the idle time that a guarantee saves up.
	guaranteeBurst = int64(10 * time.Second)
	// An idle party is forgotten after partyLife, or at once if its parent has more than maxMembers.
	partyLife  = int64(15 * time.Minute)
	maxMembers = 4096
)

// find returns the agent at the end of a path, which begins with its outermost team.
func (p *party) find(now int64, path []Share) *party {
	for _, share := range path {
		name := memberName{share.Name, share.Team}
		if p.members == nil {
			p.members = make(map[memberName]*party)
		}
		if p.members[name] == nil {
			p.members[name] = &party{parent: p}
		}
		p = p.members[name]
		p.Share = share
		p.usedAt = now
	}
	return p
}

// beginWaiting lists an agent that had no waiting call.
func (p *party) beginWaiting() {
	for ; p.parent != nil; p = p.parent {
		p.served = max(p.served, p.parent.clock)
		p.parent.waiting = append(p.parent.waiting, p)
		if len(p.parent.waiting) > 1 {
			return
		}
	}
}

// endWaiting is the reverse of beginWaiting.
func (p *party) endWaiting() {
	for ; p.parent != nil && len(p.waiting) == 0; p = p.parent {
		p.parent.waiting = slices.DeleteFunc(p.parent.waiting, func(member *party) bool { return member == p })
	}
}

// next returns the waiting agent that goes first among the ready ones, or nil, and whether a
// guarantee covers it.
func (p *party) next(now int64, isReady func(agent *party) bool) (agent *party, guaranteed bool) {
	if p.parent != nil && !p.Team && isReady(p) {
		agent = p
	}
	var first *party
	for _, member := range p.waiting {
		candidate, covered := member.next(now, isReady)
		if candidate == nil {
			continue
		}
		if first == nil || covered && !guaranteed || covered == guaranteed && member.served < first.served {
			first = member
			agent = candidate
			guaranteed = covered
		}
	}
	return agent, guaranteed || p.Guarantee > 0 && p.guaranteedUntil <= now
}

// nextCall is next among the agents for which callOf has a call.
func (p *party) nextCall(now int64, callOf func(agent *party) *call) (first *call, guaranteed bool) {
	agent, guaranteed := p.next(now, func(agent *party) bool { return callOf(agent) != nil })
	if agent == nil {
		return nil, false
	}
	return callOf(agent), guaranteed
}

// serve charges the expected tokens of a call that starts. It returns the party whose guarantee
// covers the call, or nil.
func (p *party) serve(now int64, tokens float64) (guarantor *party) {
	for at := p; at.parent != nil; at = at.parent {
		least := at.served
		for _, member := range at.parent.waiting {
			least = min(least, member.served)
		}
		at.parent.clock = max(at.parent.clock, least)
		if guarantor == nil && at.Guarantee > 0 && at.guaranteedUntil <= now {
			guarantor = at
			at.guaranteedUntil = max(at.guaranteedUntil, now-guaranteeBurst)
		}
	}
	p.charge(tokens, guarantor)
	return guarantor
}

// charge adds tokens to what an agent and its teams have received. A correction can be negative.
func (p *party) charge(tokens float64, guarantor *party) {
	for ; p.parent != nil; p = p.parent {
		p.served += tokens / p.Weight
	}
	if guarantor != nil && guarantor.Guarantee > 0 {
		const day = 24 * 3600
		seconds := min(max(tokens/guarantor.Guarantee, -day), day)
		guarantor.guaranteedUntil += int64(seconds * float64(time.Second))
	}
}

// outermost returns the party that competes for an agent in the whole pool.
func (p *party) outermost() *party {
	for p.parent.parent != nil {
		p = p.parent
	}
	return p
}

// forgetIdle removes the members without calls that are old or too many.
func (p *party) forgetIdle(now int64) {
	for name, member := range p.members {
		member.forgetIdle(now)
		idle := len(member.members) == 0 && member.open == 0
		if idle && (now-member.usedAt > partyLife || len(p.members) > maxMembers) {
			delete(p.members, name)
		}
	}
}
