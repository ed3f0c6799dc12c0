package node

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/atomicfile"
	"github.com/openclaw/clawd/internal/cluster/clock"
	"github.com/openclaw/clawd/internal/cluster/health"
)

const (
	// settledTicks is the number of ticks between two comparisons while the clocks agree.
	settledTicks = 5
	// noteInterval is how often the time is written to the data directory.
	noteInterval = clock.MinDowntime / 4
)

func clockFile(dataDir string) string { return filepath.Join(dataDir, "clock.json") }

// resumeClock reads the note of the last process. A new data directory has none.
func (n *Node) resumeClock() {
	var last clock.Note
	text, err := os.ReadFile(clockFile(n.options.DataDir))
	if restored, _ := isRestored(n.options.DataDir); restored { // the start reports the error
		n.clock.Resume(clock.NoteOfBackup())
	} else if err == nil && json.Unmarshal(text, &last) == nil {
		n.clock.Resume(last)
	}
	n.writeClockNote(n.clock.Note())
}

func (n *Node) writeClockNote(note clock.Note) {
	path := clockFile(n.options.DataDir)
	text, err := json.Marshal(note)
	if err == nil {
		err = atomicfile.Write(path, text, 0o600)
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
		note := n.clock.Note()
		due := (time.Duration(note.Now-noted) * time.Millisecond).Abs() >= noteInterval
		if due && !n.health.IsDegraded(health.ReasonSlow) { // a hanging write would delay the stop
			n.writeClockNote(note)
			noted = note.Now
		}
		select {
		case <-ctx.Done():
			return nil
		case <-n.clock.Jumped():
		case <-time.After(pause):
		}
	}
}

// learnTime precedes the loading of the replica, which ends the holds that seem expired.
func (n *Node) learnTime(ctx context.Context) {
	const attempts = 20
	for range attempts {
		_, allAnswered := n.compareClocks(ctx)
		if allAnswered || ctx.Err() != nil || !n.clock.NeedsWitness() {
			return
		}
	}
}

// compareClocks reports whether peers have answered, and the clocks of all are steady.
func (n *Node) compareClocks(ctx context.Context) (settled, allAnswered bool) {
	hasStarted := n.started() == nil // before that, the node may not have found its peers
	peers := n.membership.Alive()
	listed := len(peers)
	if hasStarted {
		peers = n.peers.Alive()
	}
	readings := n.exchange.ReadClocks(ctx, peers)
	steady := n.clock.Follow(readings, hasStarted && len(readings) >= listed)

	degraded, warning := n.clock.Problem()
	n.health.Degrade(health.ReasonClock, degraded)
	n.health.Note(health.ReasonClock, warning)
	n.metrics.clockError.Set((-n.clock.Correction()).Seconds())
	peerStarts := slices.ContainsFunc(readings, func(r clock.Reading) bool { return r.Clock == clock.Started })
	return steady && len(readings) > 0 && !peerStarts, len(readings) == len(peers)
}

// followJumps tells the replica of all jumps so far. Call it before the replica deletes by the time.
func (n *Node) followJumps() {
	n.replica.Node.Clock.Rewind(n.now().Wall)
	n.replica.Registers.NoteJump(n.clock.LastJump())
}
