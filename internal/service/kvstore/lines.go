package kvstore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
)

// This file orders the writes of this node's clients around the writes that it forwards.
//
// A forwarded write runs on the deciding node's copy of a key, and gets its version there. Suppose
// that this node forwards "SET session … XX", and then deletes the session for another client. The
// deciding node has not heard of the deletion, so it stores the session with a later version, and
// the logout is undone.
//
// The invariant is therefore: from the moment that a forwarded write reads this node's position
// until its result has arrived here, this node makes no other write to its keys. Each such key has
// a line, in which writes take turns in the order of their arrival. Writes that need no order among
// themselves share a turn: those for the same deciding node, and increments.
//
// A write joins all its lines in one step, so it waits only for writes that have joined earlier.
// That rules out a deadlock. The writes that this node decides for its peers join no line.
//
// Increments are the exception to the invariant, because a limiter must not stall. They do not wait
// for a write that only creates a key, and they wait for other writes for incrementPatience at most.

const (
	// incrementPatience is how long a line may stand still before increments pass it. Each command
	// of a pipeline would otherwise wait anew for a deciding node that hangs.
	incrementPatience = time.Second
	// linePatience is how long any other write waits for its turn. It is longer than the search for
	// another deciding node.
	linePatience = 15 * time.Second
	// maxPlaces bounds the places of one tenant in all lines. A place takes about 300 bytes.
	maxPlaces = 1 << 18
)

var (
	// errMustWait discards a run of a local transaction. No client sees it.
	errMustWait = errors.New("the transaction must wait for its turn")

	errNoTurn     = fmt.Errorf("%w: nothing was written", api.ErrUnavailable)
	errLineStalls = fmt.Errorf("%w, because earlier writes to the key have waited %v for their deciding node: repeat the request",
		errNoTurn, linePatience)
	errLinesFull = fmt.Errorf("%w, because the writes that wait for deciding nodes name more than %d keys: repeat the request",
		errNoTurn, maxPlaces)
)

// writeKind says how a write uses a key.
type writeKind uint8

const (
	localWrite     writeKind = iota
	localIncrement           // any change that leaves a counter, including its expiry
	forwardedWrite
	forwardedCreation // it changes the key only if the key is absent
)

// lines has the lines of all keys for which a write is forwarded or waits.
type lines struct {
	inUse atomic.Bool // there is a line; it is the only field that most writes read

	logger *slog.Logger

	mu       sync.Mutex
	tenants  map[string]*tenantLines
	warnedAt time.Time
}

type tenantLines struct {
	name   string
	byKey  map[string]*line
	places int
}

type line struct {
	key        string
	turns      []*turn
	overwrites int       // the places of the kind forwardedWrite
	movedAt    time.Time // when the line began, or a forwarded write last left it
}

// turn is the writes that may use a key at the same time.
type turn struct {
	sharing sharing
	writes  int
	begun   chan struct{} // is closed when the turn is the first of its line
}

// sharing is equal for the writes that may share a turn. The zero value shares with none.
type sharing struct {
	increments  bool
	isForwarded bool
	decidingKey string // the key that chooses the deciding node
}

// place is the position of one write in one line.
type place struct {
	line     *line
	turn     *turn
	kind     writeKind
	deadline time.Time
}

// ticket has the places of one write. Its owner must call lines.leave.
type ticket struct {
	tenant *tenantLines
	places []place
}

// forwarding describes a write for a deciding node.
type forwarding struct {
	decidingKey string
	keys        []string
	kind        writeKind
}

// joinForwarded returns a ticket for each write. No two of the writes may have a key in common.
func (l *lines) joinForwarded(tenant string, writes []forwarding) ([]ticket, error) {
	places := 0
	for _, w := range writes {
		places += len(w.keys)
	}
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.tenants[tenant]
	if own == nil {
		own = &tenantLines{name: tenant, byKey: make(map[string]*line)}
	}
	if own.places+places > maxPlaces {
		return nil, errLinesFull
	}
	tickets := make([]ticket, len(writes))
	for i, w := range writes {
		tickets[i].tenant = own
		for _, key := range w.keys {
			if own.byKey[key] == nil {
				kept := strings.Clone(key) // The line may outlast the request whose buffer has the key.
				own.byKey[kept] = &line{key: kept, movedAt: now}
			}
			tickets[i].join(own.byKey[key], w.kind, sharing{isForwarded: true, decidingKey: w.decidingKey}, now.Add(linePatience))
		}
	}
	if places > 0 {
		if l.tenants == nil {
			l.tenants = make(map[string]*tenantLines)
		}
		l.tenants[tenant] = own
		l.inUse.Store(true)
	}
	return tickets, nil
}

// localAttempt is the state of a local write across the runs of its transaction.
type localAttempt struct {
	ticket
	began time.Time // of the first wait
}

// admit returns nil if a local transaction may commit its changes. After errMustWait, the attempt
// has a new ticket. changes yields each changed key, and whether that key is a counter.
func (l *lines) admit(tenant string, changes iter.Seq2[string, bool], a *localAttempt) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	own := l.tenants[tenant]
	if own == nil {
		return nil
	}
	now := time.Now()
	if a.began.IsZero() {
		a.began = now
	}
	wanted, passes := own.placesFor(changes, a.began, now)
	hasTurns := a.hasTurns(wanted)
	isFull := !hasTurns && own.places+len(wanted) > maxPlaces
	if isFull && slices.ContainsFunc(wanted, func(p place) bool { return p.kind == localWrite }) {
		return errLinesFull
	}
	if isFull || hasTurns && passes {
		l.warnLocked(tenant, now)
	}
	if isFull || hasTurns {
		return nil
	}
	next := ticket{tenant: own}
	for _, p := range wanted {
		next.join(p.line, p.kind, sharing{increments: p.kind == localIncrement}, p.deadline)
	}
	l.leaveLocked(&a.ticket)
	a.ticket = next
	return errMustWait
}

// placesFor returns the places, without turns, that the changes of a local transaction need. passes
// reports an increment that needs no place because its patience has ended.
func (t *tenantLines) placesFor(changes iter.Seq2[string, bool], began, now time.Time) (wanted []place, passes bool) {
	for key, isCounter := range changes {
		line := t.byKey[key]
		switch {
		case line == nil:
		case !isCounter:
			wanted = append(wanted, place{line: line, kind: localWrite, deadline: began.Add(linePatience)})
		case line.overwrites > 0:
			deadline := slices.MinFunc([]time.Time{began, line.movedAt}, time.Time.Compare).Add(incrementPatience)
			if now.Before(deadline) {
				wanted = append(wanted, place{line: line, kind: localIncrement, deadline: deadline})
			} else {
				passes = true
			}
		}
	}
	return wanted, passes
}

func (l *lines) warnLocked(tenant string, now time.Time) {
	if now.Sub(l.warnedAt) < time.Minute {
		return
	}
	l.warnedAt = now
	l.logger.Warn("increments no longer wait for a slow deciding node, so a forwarded write may erase them: check the nodes with 'clawd status'",
		"tenant", tenant)
}

// hasTurns reports whether the ticket is first in the lines of all wanted places.
func (t *ticket) hasTurns(wanted []place) bool {
	isFirstIn := make(map[*line]bool, len(t.places))
	for _, p := range t.places {
		isFirstIn[p.line] = p.line.turns[0] == p.turn
	}
	return !slices.ContainsFunc(wanted, func(p place) bool { return !isFirstIn[p.line] })
}

// join adds a place at the end of a line. It needs lines.mu.
func (t *ticket) join(line *line, kind writeKind, s sharing, deadline time.Time) {
	isFirst := len(line.turns) == 0
	if isFirst || s == (sharing{}) || line.turns[len(line.turns)-1].sharing != s {
		line.turns = append(line.turns, &turn{sharing: s, begun: make(chan struct{})})
	}
	last := line.turns[len(line.turns)-1]
	if isFirst {
		close(last.begun)
	}
	last.writes++
	if kind == forwardedWrite {
		line.overwrites++
	}
	t.tenant.places++
	t.places = append(t.places, place{line: line, turn: last, kind: kind, deadline: deadline})
}

// wait returns when the write has its turn in all lines, except where an increment has given up.
func (t *ticket) wait(ctx context.Context) error {
	for _, p := range t.places {
		select {
		case <-p.turn.begun:
			continue
		default:
		}
		select {
		case <-p.turn.begun:
		case <-time.After(time.Until(p.deadline)):
			if p.kind != localIncrement {
				return errLineStalls
			}
		case <-ctx.Done():
			return fmt.Errorf("%w, because the request has ended before its turn: %w", errNoTurn, ctx.Err())
		}
	}
	return nil
}

// leave gives up the places of a ticket, and lets the next writes begin.
func (l *lines) leave(t *ticket) {
	if len(t.places) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leaveLocked(t)
}

func (l *lines) leaveLocked(t *ticket) {
	if len(t.places) == 0 {
		return
	}
	now := time.Now()
	for _, p := range t.places {
		p.line.remove(p, now)
		if len(p.line.turns) == 0 {
			delete(t.tenant.byKey, p.line.key)
		}
	}
	t.tenant.places -= len(t.places)
	t.places = nil
	if t.tenant.places == 0 {
		delete(l.tenants, t.tenant.name)
		l.inUse.Store(len(l.tenants) > 0)
	}
}

func (l *line) remove(p place, now time.Time) {
	if p.kind == forwardedWrite {
		l.overwrites--
	}
	if p.turn.sharing.isForwarded {
		l.movedAt = now
	}
	p.turn.writes--
	if p.turn.writes > 0 {
		return
	}
	i := slices.Index(l.turns, p.turn)
	l.turns = slices.Delete(l.turns, i, i+1)
	if i == 0 && len(l.turns) > 0 {
		close(l.turns[0].begun)
	}
}
