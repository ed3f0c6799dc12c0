package mlrefill

import (
	"cmp"
	"math"
	"slices"
)

// Slots finds how many calls a model server works on at once. The zero value knows no limit.
//
// A server begins calls in their order of arrival. So at the first byte of an answer, it works on
// all earlier calls that are still open, which proves that it has so many slots. If calls have
// ended in the meantime, the call may have waited for them, or may just have been slow. Slots takes
// that for a queue if the count stops at the same number again and again, or if the first byte
// comes much later than under a low load. It then tries a limit, and takes the limit back unless
// the delay falls with the load.
type Slots struct {
	proven  int // the most calls that the server has been seen working on
	above   int // a count beyond proven that awaits a second one
	refuted int // calls that have stopped at proven since
	// enough open calls keep the server busy; 0 = it has shown no limit. The number exceeds proven
	// if first bytes come so late that no count has all slots.
	enough float64
	anchor float64 // enough, when it was last lowered
	queues bool    // a trial has passed, or calls have surely waited
	exact  bool    // the counts stop at proven

	streams, wholes [2]firstBytes // of the other calls, and of light ones
	trial           *slotTrial
	// Without calls under a low load, Slots once holds the load at proven for dipLeft calls.
	dipLeft int
	dipped  bool
	rounds  float64 // of calls so far, or since the dip began
	doubts  int     // limits that were taken back; each one doubles the evidence for the next
}

// FirstByte describes the first token of a stream, or the arrival of a whole answer.
type FirstByte struct {
	// Open calls ran when the call was sent. The server worked on Served calls at its first byte.
	// Both include the call.
	Open, Served int
	// Unsure further calls may have been served: they were sent at the same moment, or have just ended.
	Unsure int
	// Delay is the time until the first byte, and Work what the server had to do for it, in any units.
	Delay, Work float64
	// Whole marks an answer without a stream, and Light the call of a chat. Slots compares a call
	// only with calls that have the same marks.
	Whole, Light bool
	// FollowsEnd reports that the first byte came much sooner after an end than chance would have it.
	FollowsEnd bool
	// Cold reports that the model had been idle, so the delay may include its loading.
	Cold bool
	// Alone reports that one agent makes all calls. An uncertain limit would then help nobody.
	Alone bool
}

// isChat reports whether a person waits for the first token.
func (b *FirstByte) isChat() bool { return b.Light && !b.Whole }

// slotTrial is a lower limit that has not yet shown its use.
type slotTrial struct {
	kind   *firstBytes
	before meanCall
	enough float64 // before the trial
	proven int
	others int // calls of any kind since
}

const (
	// GenerousSlots is what Limit returns for a server that has shown no limit.
	GenerousSlots = 256
	// A verdict needs leastSigns calls. A trial ends after trialCalls.
	leastSigns, trialCalls = 8, 6
	// leastStops suffice if the delays show a queue, too.
	leastStops = 3
	// A chat makes few calls, and each of them waits until the verdict. So chatStops of them suffice.
	chatStops  = 2
	mostDoubts = 4
	// Calls wait at the server if their usual delay is less than queuedBelow of the present one.
	queuedBelow = 0.6
	// surelyQueued applies to calls that were selected for a sign of waiting, which favours slow ones.
	surelyQueued = 0.35
	// plainlyQueued needs no second call of a chat.
	plainlyQueued = 0.2
	slotGrowth    = 7.0 / 6
)

// Known returns the number of slots, or 0 if the server has shown no limit.
func (s *Slots) Known() int {
	if s.dipLeft > 0 {
		return s.proven
	}
	if s.enough == 0 {
		return 0
	}
	return max(s.proven, int(s.enough))
}

// missedCalls returns how many calls usually end before a first token, and so escape its count.
func (s *Slots) missedCalls(open int) float64 {
	usual := s.streams[0].usual.upTo(open, true)
	return usual.open - usual.served
}

// Limit returns the number of slots to assume.
func (s *Slots) Limit() int {
	return cmp.Or(s.Known(), GenerousSlots)
}

// Set replaces the number of slots.
func (s *Slots) Set(limit int) {
	s.proven = limit
	s.enough = float64(limit)
	s.above = 0
	s.forgetStops()
}

// Probe returns the number of open calls that shows whether the server has more slots.
func (s *Slots) Probe() int {
	if s.dipLeft > 0 {
		return s.proven
	}
	limit := s.Limit()
	return max(beyond(limit), limit+1+int(s.missedCalls(limit)))
}

func beyond(slots int) int { return max(int(slotGrowth*float64(slots)), slots+1) }

// Add learns from a call, and reports whether the server may have more slots than assumed.
func (s *Slots) Add(b FirstByte) (more bool) {
	kind := s.kindOf(b)
	kind.usual.add(b)
	b.Open = max(b.Open, b.Served, 1)
	more = s.enough > 0 && b.Served > s.Known()
	s.prove(b)
	if s.dips(kind, b) {
		return false
	}
	s.countStop(kind, b)
	precedesLimit := s.enough > 0 && b.Open > s.Probe()+1
	if precedesLimit && b.Whole || b.Open == 1 {
		return more
	}
	if s.trial != nil && !precedesLimit {
		s.trial.others++
		if s.trial.others > 8*(s.Known()+trialCalls) { // The calls of its kind have ceased.
			s.trial = nil
		}
	}
	if s.trial != nil && s.trial.kind == kind {
		if !precedesLimit {
			kind.recent = append(kind.recent, b)
			s.judgeTrial()
		}
		return more
	}
	kind.recent = append(kind.recent, b)
	if len(kind.recent) >= s.signsNeeded(b) {
		s.judge(kind, b)
		kind.recent = kind.recent[:0]
	}
	return more
}

// dips reports whether Slots is measuring the usual delay. On a server without a limit, that costs
// throughput, so it happens only if a queue is likely, or if the loss is below a percent.
func (s *Slots) dips(kind *firstBytes, b FirstByte) bool {
	s.rounds += 1 / float64(b.Open)
	if s.dipLeft > 0 {
		if b.Open <= s.proven {
			s.dipLeft--
		}
		if s.rounds > usualCalls { // Other rules keep more calls open.
			s.dipLeft = 0
		}
		return true
	}
	isUnsettled := !s.dipped && !s.exact && s.trial == nil && s.proven > 0
	if !isUnsettled || b.Alone || b.Light || b.Open <= beyond(s.proven) {
		return false
	}
	lostRounds := max(1, leastStops/float64(s.proven)) * (1 - float64(s.proven)/float64(b.Open))
	isCheap := s.enough > 0 || s.rounds > 150*lostRounds
	// Without a queue, some stream soon counts more than a third of the open calls.
	suggestsQueue := !b.Whole && s.rounds > 4 && b.Open > 3*s.proven
	stopsChat := s.streams[1].stops.at.count >= chatStops
	isWorthwhile := isCheap || suggestsQueue || stopsChat
	if isWorthwhile && kind.usual.upTo(s.proven, true).count < leastStops {
		s.dipped = true
		s.rounds = 0
		s.dipLeft = max(leastStops, s.proven/2)
	}
	return s.dipped
}

func (s *Slots) kindOf(b FirstByte) *firstBytes {
	kinds := &s.streams
	if b.Whole {
		kinds = &s.wholes
	}
	if b.Light {
		return &kinds[1]
	}
	return &kinds[0]
}

func (s *Slots) signsNeeded(b FirstByte) int {
	if b.Whole {
		return max(2*leastSigns, b.Open/4) << s.doubts
	}
	return leastSigns << s.doubts
}

func (s *Slots) prove(b FirstByte) {
	if s.exact && b.Served == s.proven && b.Open > s.proven {
		s.refuted++
	}
	if b.Served <= s.proven {
		return
	}
	// A late report of an end, or a call that overtakes another one, can feign a slot.
	if s.refuted >= leastStops {
		s.above = 0
	}
	s.refuted = 0
	proven := min(s.above, b.Served)
	if !s.exact {
		proven = max(proven, b.Served-1)
	}
	if proven > s.proven {
		if s.enough > 0 && b.Served >= b.Open && proven > s.Known() {
			s.enough = float64(beyond(proven)) // A call beyond the limit has not waited at all.
		}
		s.proven = proven
		s.forgetStops()
	}
	s.above = b.Served
}

func (s *Slots) forgetStops() {
	s.exact = false
	for i := range s.streams {
		s.streams[i].stops = stops{}
		s.wholes[i].stops = stops{}
	}
}

// countStop takes proven for the number of slots if the counts pile up at that number. If chance had
// set their maximum, they would thin out towards it.
func (s *Slots) countStop(kind *firstBytes, b FirstByte) {
	k := &kind.stops
	k.missed++
	if b.Served >= s.proven {
		k.usualGap += (k.missed - k.usualGap) / 4
		k.missed = 0
	}
	if b.Open <= s.proven {
		return
	}
	s.bound(kind, b)
	k.beyond.add(b)
	if k.beyond.count == 2*usualCalls {
		s.growIfNotSlower(kind, b)
		k.beyond.count = usualCalls
	}
	isVague := b.Served+b.Unsure >= b.Open || b.Unsure > 1+s.proven/4
	if s.exact || isVague {
		return
	}
	if b.Served == s.proven-1 {
		k.below++
	}
	if b.Served != s.proven {
		return
	}
	k.at.add(b)
	own := kind.usual.partOf(k.beyond, s.proven)
	ownAtStops := kind.usual.partOf(k.at, s.proven)
	isSure := k.followEnds(b) || ownAtStops < surelyQueued
	isSlower := isSure || own < queuedBelow
	needed := stopsNeeded(b, isSure || s.enough > 0, ownAtStops)
	pilesUp := int(k.at.count) >= needed<<s.doubts && 2*int(k.at.count) >= k.below
	// Whole answers of the same length end in their order of arrival, on any number of slots.
	isBlind := b.Whole && (b.Alone || s.proven == 1 && !isSlower || float64(s.proven) < 0.7*s.enough)
	isAsFast := own > 0.75 && kind.usual.upTo(s.proven, true).count >= leastSigns
	isBeyondChance := !b.Whole && s.proven > leastSigns && k.at.count >= 8*leastSigns
	deservesTrial := !isAsFast && (isBeyondChance || allowsTrial(k.at, beyond(s.proven)))
	canBeChecked := isSlower || deservesTrial || s.anchor >= float64(s.proven)
	if pilesUp && !isBlind && canBeChecked && s.trial == nil {
		s.queues = s.queues || isSure
		s.lower(kind, k.beyond, s.proven, float64(s.proven))
		s.exact = true
	}
}

// stopsNeeded returns how many calls like b must count the proven slots. own is the usual part of their delay.
func stopsNeeded(b FirstByte, isConfirmed bool, own float64) int {
	switch {
	case b.isChat() && own < plainlyQueued:
		return 1
	case b.isChat() && isConfirmed:
		return chatStops
	case b.isChat():
		return 2 * chatStops
	case !b.Whole && isConfirmed:
		return leastStops
	}
	return leastSigns
}

// bound lowers an estimate by a call that has waited, and has counted nearly all proven slots.
func (s *Slots) bound(kind *firstBytes, b FirstByte) {
	if s.enough == 0 || b.Whole || b.Served < s.proven-s.proven/16 {
		return
	}
	call := meanOf([]FirstByte{b})
	if own := kind.usual.partOf(call, s.proven); own < queuedBelow {
		s.enough = min(s.enough, (s.enough+call.busy(own))/2)
		s.anchor = min(s.anchor, s.enough)
	}
}

// growIfNotSlower raises an exact limit if the calls beyond it are as fast as the others.
func (s *Slots) growIfNotSlower(kind *firstBytes, b FirstByte) {
	hasBetterWitness := b.Whole && s.streams[0].stops.at.count+s.streams[1].stops.at.count >= leastStops
	stillStops := !b.Whole && s.proven > 1 && kind.stops.missed+kind.stops.usualGap < leastSigns
	isComparable := s.proven <= 2 || kind.usual.upTo(s.proven, true).count >= leastStops
	isAsFast := isComparable && kind.usual.partOf(kind.stops.beyond, s.proven) == 1
	if s.exact && isAsFast && !stillStops && !hasBetterWitness {
		s.exact = false
		s.enough = float64(s.Probe())
		s.anchor = 0
	}
}

// judge decides from the recent calls of one kind. last is the newest of them.
func (s *Slots) judge(kind *firstBytes, last FirstByte) {
	shown, stopped := ceiling(kind.recent)
	now := meanOf(kind.recent)
	if !last.Whole && s.hasFewer(kind, now, shown, stopped) {
		s.lower(kind, now, shown, float64(shown))
		s.exact = true
	}
	if s.exact {
		return
	}
	own := kind.usual.partOf(now, s.proven)
	busy := now.busy(own)
	// The highest count leaves the least to estimate.
	top := meanOf([]FirstByte{slices.MaxFunc(kind.recent, func(a, b FirstByte) int { return a.Served - b.Served })})
	least := max(min(busy, top.busy(kind.usual.partOf(top, s.proven))), float64(s.proven))
	isLower := !last.Alone && (s.enough == 0 || least < s.enough)
	canBeChecked := s.enough > 0 || own < surelyQueued || allowsTrial(now, beyond(int(least)))
	switch {
	case own == unknownPart:
	case own < queuedBelow && canBeChecked && isLower:
		s.lower(kind, now, s.proven, least)
	case s.enough > 0 && own > 0.95:
		s.enough = max(s.enough, busy)
	case s.enough > 0 && now.open > s.enough:
		s.enough = max(s.enough+(least-s.enough)/4, 0.75*s.anchor)
	}
}

// hasFewer reports whether the server has only the slots that recent streams have shown. It may have
// restarted, or have begun a burst of calls out of their order, which feigns slots.
func (s *Slots) hasFewer(kind *firstBytes, now meanCall, shown int, stopped float64) bool {
	isRepeated := kind.fewer == shown
	kind.fewer = 0
	if shown >= s.proven || stopped < 0.5 {
		return false
	}
	kind.fewer = shown
	// Chance would scatter the counts of calls that see so many others end.
	isPrecise := s.queues && !kind.usual.seesEnds(shown)
	isSharp := shown > 1 && (now.open >= float64(2*shown+2) || stopped > 0.8 && isPrecise)
	isOverdue := kind.stops.missed >= min(leastSigns*max(kind.stops.usualGap/2, 1), 4*usualCalls)
	followEnds := now.followsEnd > 0.7 && stopped > 0.8 && now.open >= float64(shown+2)
	isSlower := followEnds || kind.usual.partOf(now, shown) < surelyQueued
	if isSlower {
		return isSharp || isOverdue
	}
	// If first tokens come late, the counts of one verdict sometimes agree by chance.
	isUnanimous := stopped == 1 && isPrecise && isOverdue
	return isRepeated && (isSharp || isUnanimous)
}

// ceiling returns the count of served calls, and the part of the calls that has stopped there.
func ceiling(calls []FirstByte) (shown int, stopped float64) {
	counts := make([]int, len(calls))
	for i, b := range calls {
		counts[i] = b.Served
	}
	slices.Sort(counts)
	shown = counts[len(counts)-2] // not the highest: see prove
	for _, b := range calls {
		if b.Open > shown+b.Unsure && b.Served == shown {
			stopped++
		}
	}
	return shown, stopped / float64(len(calls))
}

// lower sets a limit. It is a trial if it holds back enough calls for a verdict.
func (s *Slots) lower(kind *firstBytes, now meanCall, proven int, enough float64) {
	trial := slotTrial{kind: kind, before: now, enough: s.enough, proven: s.proven}
	if proven != s.proven {
		s.Set(proven)
	}
	s.enough = enough
	s.anchor = enough
	if s.trial == nil && allowsTrial(now, s.Probe()) {
		s.trial = &trial
		kind.recent = kind.recent[:0]
	}
}

func allowsTrial(now meanCall, open int) bool { return float64(open) < 0.8*now.open }

// judgeTrial keeps the limit if the delay has fallen in proportion to the open calls. By Little's
// law, the server then completes as many calls as before. So it does if it still serves as many.
func (s *Slots) judgeTrial() {
	t := s.trial
	if len(t.kind.recent) < trialCalls || t.others < s.Known()/2 {
		return
	}
	now := meanOf(t.kind.recent)
	t.kind.recent = t.kind.recent[:0]
	s.trial = nil
	const noise = 0.6 // 1 would demand the exact proportion
	load := now.open / t.before.open
	isFaster := now.delay <= t.before.delay*math.Pow(load, noise)
	servesAsMany := t.before.served >= 2 && now.served-1 >= (t.before.served-1)*math.Pow(load, 0.2)
	if load > 0.8 || isFaster || servesAsMany {
		s.queues = s.queues || isFaster && load < noise
		return
	}
	s.enough = t.enough
	s.anchor = t.enough
	s.proven = max(s.proven, t.proven)
	s.forgetStops()
	s.doubts = min(s.doubts+1, mostDoubts)
	s.queues = false
	if load < noise {
		t.kind.usual.replace(now)
	}
}

// Observe is Add for a stream whose delay is already divided by the size of its prompt.
func (s *Slots) Observe(open, served int, perToken float64) (more bool) {
	return s.Add(FirstByte{Open: open, Served: max(served, 1), Delay: min(perToken, math.MaxFloat32), Work: 1})
}

// Begin notes a call that makes so many open calls. It returns the argument for End.
func (s *Slots) Begin(open int) (epoch int) { return open }

// End is Add for a whole answer without a count of the served calls. A failed call has no tokens.
func (s *Slots) End(epoch int, tokens, seconds float64) {
	if tokens > 0 && seconds > 0 {
		s.Add(FirstByte{Open: epoch, Served: 1, Delay: seconds, Work: tokens, Whole: true})
	}
}
