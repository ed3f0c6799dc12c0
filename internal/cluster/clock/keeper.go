package clock

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/platform/atomicfile"
)

const (
	// settledTicks is the number of ticks between two comparisons while the clocks agree.
	settledTicks = 5
	// noteInterval is how often the time is written to the data directory.
	noteInterval = MinDowntime / 4
)

// Keeper compares the clock of a node with those of its peers, and carries its state to the next process. All fields are required.
type Keeper struct {
	Clock   *Clock
	DataDir string
	Tick    time.Duration
	Ask     func(context.Context) Survey
	Health  *health.Status
	// SetError exports by how many seconds the wall clock is ahead.
	SetError func(seconds float64)
	Log      *slog.Logger
}

// Survey has the clocks of the peers that have answered.
type Survey struct {
	Readings []Reading
	Asked    int
	Complete bool // the node has found its peers, and all have answered
}

func clockFile(dataDir string) string { return filepath.Join(dataDir, "clock.json") }

// Resume reads the note of the last process. A new data directory has none.
func (k *Keeper) Resume() {
	var last Note
	text, err := os.ReadFile(clockFile(k.DataDir))
	if datadir.Restored.IsIn(k.DataDir) {
		k.Clock.Resume(NoteOfBackup())
	} else if err == nil && json.Unmarshal(text, &last) == nil {
		k.Clock.Resume(last)
	}
	k.writeNote(k.Clock.Note())
}

func (k *Keeper) writeNote(note Note) {
	path := clockFile(k.DataDir)
	text, err := json.Marshal(note)
	if err == nil {
		err = atomicfile.Write(path, text, 0o600)
	}
	if err != nil {
		k.Log.Debug("cannot note the time: the next start may delay deletions for a day", "error", err)
	}
}

// Run compares the wall clock with the clocks of the peers, and reports the result.
func (k *Keeper) Run(ctx context.Context) error {
	noted := k.Clock.Instant().Wall
	for {
		pause := k.Tick
		if settled, _ := k.compare(ctx); settled {
			pause *= settledTicks
		}
		note := k.Clock.Note()
		due := (time.Duration(note.Now-noted) * time.Millisecond).Abs() >= noteInterval
		if due && !k.Health.IsDegraded(health.ReasonSlow) { // a hanging write would delay the stop
			k.writeNote(note)
			noted = note.Now
		}
		select {
		case <-ctx.Done():
			return nil
		case <-k.Clock.Jumped():
		case <-time.After(pause):
		}
	}
}

// Learn precedes the loading of the replica, which ends the holds that seem expired.
func (k *Keeper) Learn(ctx context.Context) {
	const attempts = 20
	for range attempts {
		_, allAnswered := k.compare(ctx)
		if allAnswered || ctx.Err() != nil || !k.Clock.NeedsWitness() {
			return
		}
	}
}

// compare reports whether peers have answered, and the clocks of all are steady.
func (k *Keeper) compare(ctx context.Context) (settled, allAnswered bool) {
	survey := k.Ask(ctx)
	readings := survey.Readings
	steady := k.Clock.Follow(readings, survey.Complete)

	degraded, warning := k.Clock.Problem()
	k.Health.Degrade(health.ReasonClock, degraded)
	k.Health.Note(health.ReasonClock, warning)
	k.SetError((-k.Clock.Correction()).Seconds())
	peerStarts := slices.ContainsFunc(readings, func(r Reading) bool { return r.Clock == Started })
	return steady && len(readings) > 0 && !peerStarts, len(readings) == survey.Asked
}
