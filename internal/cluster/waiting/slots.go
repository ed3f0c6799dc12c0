package waiting

import (
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/mlrefill"
)

// slotCount turns the order of first bytes and ends into the slots of a model.
type slotCount struct {
	mlrefill.Slots
	unjudged []*call // calls whose first byte has just arrived
	recent   []*call // calls that have just ended
	// The model has answered without a long pause from warmAt until answeredAt.
	warmAt, answeredAt int64
	sharedAt           int64 // when two calls of different agents last followed each other
	endedAt            int64
	// overlap is how often another model with calls was loaded at a first byte of this one.
	overlap   float64
	lastAgent *party
	// hadColdStream reports that a stream has waited for the model to load.
	hadColdStream bool
}

// observation is what a slotCount keeps of a call.
type observation struct {
	open      int   // the calls that ran when it started, with itself
	firstByte int64 // 0 = none yet
	sinceEnd  int64 // from the last end of another call to the first token
	work      float64
	adopted   bool // another node has started the call, so its times say nothing
}

const (
	// reportDelay is how much the reports of two calls may differ from the order at the server.
	reportDelay = int64(10 * time.Millisecond)
	// Work is measured in tokens of input. Each call costs promptOverhead, and each token of output
	// costs outputWork.
	promptOverhead, outputWork = 64, 50
	// keepAlive is the time after which Ollama unloads an idle model.
	keepAlive = int64(5 * time.Minute)
)

func (s *slotCount) begin(now int64, c *call, open int) {
	c.open = open
	isCold := s.answeredAt == 0 || now-s.answeredAt > keepAlive
	if isCold && c.stream {
		s.hadColdStream = true
	}
	if s.lastAgent != nil && s.lastAgent != c.agent {
		s.sharedAt = now
	}
	s.lastAgent = c.agent
}

// observe takes a report about a running call.
func (s *slotCount) observe(now int64, c *call, t *wire.Turn) {
	ends := t.State == wire.TurnEnded
	if ends && len(s.unjudged) > 0 {
		s.recent = append(s.recent, c)
	}
	if ends {
		s.endedAt = now
	}
	hasFirstToken := c.stream && t.Generating && !ends
	hasWholeAnswer := !c.stream && ends && (t.Status == http.StatusOK || t.Status == 0 && t.OutputTokens > 0)
	if c.firstByte != 0 || c.adopted || !hasFirstToken && !hasWholeAnswer {
		return
	}
	c.firstByte = now
	c.sinceEnd = now - s.endedAt
	c.work = float64(t.InputTokens + promptOverhead + outputWork*t.OutputTokens)
	s.unjudged = append(s.unjudged, c)
	if s.answeredAt == 0 || c.started-s.answeredAt > keepAlive {
		s.warmAt = now
	}
	s.answeredAt = now
}

// judge learns from the first bytes for which all related reports have arrived.
func (q *Queue) judge(now int64, l *lane) {
	s := &l.slots
	for len(s.unjudged) > 0 && now >= s.unjudged[0].firstByte+reportDelay {
		c := s.unjudged[0]
		s.unjudged = s.unjudged[1:]
		s.recent = slices.DeleteFunc(s.recent, func(other *call) bool { return other.ended < c.firstByte })
		isCold := c.started < s.warmAt
		keptOrder := !isCold || !s.hadColdStream // Whole answers alone have no other evidence.
		served, unsure := c.countServed(keptOrder, l.running, s.recent)
		ends := max(c.open-unsure-served, 0)
		q.noteOverlap(l)
		if isLight(c) || c.light && !c.stream {
			l.room.noteEndsDuring(ends)
		}
		more := s.Add(mlrefill.FirstByte{
			Open: c.open, Served: served, Unsure: unsure, Delay: float64(c.firstByte - c.started), Work: c.work, Whole: !c.stream,
			FollowsEnd: c.stream && ends > 0 && 4*c.sinceEnd < (c.firstByte-c.started)/int64(ends),
			Light:      c.returns, Cold: isCold, Alone: s.sharedAt == 0 || now-s.sharedAt > partyLife,
		})
		if more {
			l.room.probeTo = s.Probe()
		}
	}
}

// countServed counts the calls on which the server worked at the first byte of c, with c itself. A
// server begins calls in their order of arrival, which is unsure for calls of the same moment, and
// for calls that have waited together while the model was loading.
func (c *call) countServed(keptOrder bool, lists ...[]*call) (served, unsure int) {
	for _, others := range lists {
		for _, other := range others {
			sentBefore := keptOrder && other.started+2*reportDelay < c.started
			switch {
			case other == c:
			case other.ended != 0 && other.ended <= c.firstByte+reportDelay:
				unsure++
			case sentBefore || other.firstByte != 0 && other.firstByte <= c.firstByte:
				served++
			case other.started <= c.started:
				unsure++
			}
		}
	}
	return served + 1, unsure
}

func (q *Queue) noteOverlap(l *lane) {
	for _, other := range q.lanes {
		if other == l || len(other.running) == 0 {
			continue
		}
		const gain = 1.0 / 32
		l.slots.overlap *= 1 - gain
		// A server evicts only an idle model, and a call that has outlasted an answer keeps it busy.
		keepsLoaded := func(c *call) bool {
			return c.firstByte != 0 || c.started+2*reportDelay < other.slots.answeredAt
		}
		if slices.ContainsFunc(other.running, keepsLoaded) {
			l.slots.overlap += gain
		}
	}
}

// mayBeEvicted reports whether another model has calls, and has not been seen to run beside this one.
func (q *Queue) mayBeEvicted(l *lane) bool {
	const often = 0.05
	return slices.ContainsFunc(q.lanes, func(other *lane) bool {
		isSilent := len(other.running) > 0 && other.slots.answeredAt < l.running[0].started
		return other != l && isSilent && max(l.slots.overlap, other.slots.overlap) < often
	})
}
