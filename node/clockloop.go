package node

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"github.com/openclaw/clawd/internal/cluster/health"
)

const (
	// settledTicks is the number of ticks between two comparisons while the clocks agree.
	settledTicks = 5
	// noteInterval is how often the time is written to the data directory.
	noteInterval = minDowntime / 4
)

func clockFile(dataDir string) string { return filepath.Join(dataDir, "clock.json") }

// resumeClock reads the note of the last process. A new data directory has none.
func (n *Node) resumeClock() {
	var last clockNote
	text, err := os.ReadFile(clockFile(n.options.DataDir))
	if err == nil && json.Unmarshal(text, &last) == nil {
		n.clock.resume(last)
	}
	n.writeClockNote(n.clock.note())
}

func (n *Node) writeClockNote(note clockNote) {
	path := clockFile(n.options.DataDir)
	text, err := json.Marshal(note)
	if err == nil {
		err = os.WriteFile(path+".part", text, 0o600)
	}
	if err == nil {
		err = os.Rename(path+".part", path)
	}
	if err != nil {
		n.log.Debug("cannot note the time: the next start may delay deletions for a day", "error", err)
	}
}

// clockLoop compares the wall clock with the clocks of the peers, and reports the result.
func (n *Node) clockLoop(ctx context.Context) error {
	noted := n.now().Wall
	for {
		pause := n.options.tuning.tickInterval
		if settled, _ := n.compareClocks(ctx); settled {
			pause *= settledTicks
		}
		note := n.clock.note()
		due := (time.Duration(note.Now-noted) * time.Millisecond).Abs() >= noteInterval
		if due && !n.health.IsDegraded(health.ReasonSlow) { // a hanging write would delay the stop
			n.writeClockNote(note)
			noted = note.Now
		}
		select {
		case <-ctx.Done():
			return nil
		case <-n.clock.jumped:
		case <-time.After(pause):
		}
	}
}

// learnTime precedes the loading of the replica, which ends the holds that seem expired.
func (n *Node) learnTime(ctx context.Context) {
	n.clock.insist(func() (mayRepeat bool) {
		_, allAnswered := n.compareClocks(ctx)
		return !allAnswered && ctx.Err() == nil
	})
}

// compareClocks reports whether peers have answered, and most members agree with the wall clock.
func (n *Node) compareClocks(ctx context.Context) (settled, allAnswered bool) {
	peers := n.membership.Alive()
	members := 1 + len(peers)
	if n.started() == nil {
		peers = n.peers.Alive()
		tx := n.replica.Node.Read()
		members = n.replica.Peers.Census(tx).Serving
		tx.End()
	}
	readings := n.exchange.ReadClocks(ctx, peers)
	settled = n.clock.follow(readings, members)

	degraded, warning := n.clock.problem()
	n.health.Degrade(health.ReasonClock, degraded)
	n.health.Note(health.ReasonClock, warning)
	n.metrics.clockError.Set((-n.clock.state.Load().correction).Seconds())
	return settled && len(readings) > 0, len(readings) == len(peers)
}

// followJumps tells the replica of all jumps so far. Call it before the replica deletes by the time.
func (n *Node) followJumps() {
	n.replica.Node.Clock.Rewind(n.now().Wall)
	n.replica.Registers.NoteJump(n.clock.state.Load().jumped)
}
