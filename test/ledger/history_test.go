//go:build system && accidents

package ledger

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/sim/operation"
)

var histories = flag.Uint64("histories", 6, "how many generated histories run, from -seed on")

// history runs the steps of package operation on real processes, with the same ledger: write
// number i adds 4^i to a counter, and bills one token of its own model.
type history struct {
	*site
	binary   string
	machines []*machine
	writes   int
	billed   uint64 // a bit for each write
}

type machine struct {
	*cluster.Node
	on, paused bool
	earlier    bool   // it runs the last release, until its first stop
	had        uint64 // the writes that it must keep
	backup     string
}

func TestGeneratedHistoriesLoseNothing(t *testing.T) {
	binary := buildWithSettableClock(t)
	tree := t.TempDir()
	unpack := exec.CommandContext(t.Context(), "bash", "-ec", `git archive "$(tools/previous.sh --name)" | tar -x -C "$0"`, tree)
	unpack.Dir = "../.."
	must(t, unpack.Run())
	earlier := buildTreeWithSettableClock(t, tree)
	for i := range *histories {
		t.Run(fmt.Sprint("seed ", *seed+i), func(t *testing.T) {
			t.Parallel()
			count, steps := operation.Draw(*seed+i, 12)
			h := newHistory(t, binary, count)
			if first := h.machines[steps[0].Machines[0]]; (*seed+i)%3 == 0 {
				first.earlier = true
				first.SetBinary(earlier)
			}
			for _, s := range steps {
				t.Log(time.Now().Format(time.TimeOnly), s)
				for _, at := range s.Machines {
					h.happen(s, h.machines[at])
				}
				h.pass(s.Then)
			}
			h.recover()
		})
	}
}

func newHistory(t *testing.T, binary string, count int) *history {
	names := []string{"a", "b", "c", "d", "e"}[:count]
	h := &history{binary: binary, site: newStoppedSite(t, binary, 1, names, "--auto-rebuild", "--pull-interval=500ms", "--sync-wait=3s", "--start-alone")}
	for _, n := range h.Nodes() {
		h.machines = append(h.machines, &machine{Node: n})
	}
	return h
}

func (h *history) happen(s operation.Step, m *machine) {
	switch s.Event {
	case operation.Work:
		h.write(m)
	case operation.Start:
		h.boot(m)
	case operation.Stop:
		if m.serves(h.t.Context()) {
			_ = m.Stop() // it may end for a rebuild at the same time
		}
		h.kill(m)
	case operation.Crash:
		h.kill(m)
	case operation.Pause:
		m.paused = m.on && m.Pause() == nil
	case operation.LoseDisk:
		h.kill(m)
		must(h.t, os.RemoveAll(m.DataDir()))
		m.had = 0
	case operation.Damage:
		h.damage(m)
	case operation.BackUp:
		if m.serves(h.t.Context()) {
			dir := h.t.TempDir()
			if _, err := m.Client.Backup(h.t.Context(), dir); err == nil {
				m.backup = dir
			}
		}
	case operation.Restore:
		if m.backup != "" {
			h.kill(m)
			command(h.t, nil, "restore", m.backup, "--data-dir", m.DataDir(), "--replace")
			m.had = 0
			h.boot(m)
		}
	case operation.WrongClock:
		h.kill(m)
		h.wrong[m.Node].Store(int64(s.Error))
		h.boot(m)
	}
}

// kill also upgrades a node.
func (h *history) kill(m *machine) {
	if m.on {
		_ = m.Kill() // it may have ended
	}
	m.on = false
	m.paused = false
	m.earlier = false
	m.SetBinary(h.binary)
}

// boot starts a machine, and gives it the time that a start takes if nothing is wrong.
func (h *history) boot(m *machine) {
	if m.paused {
		must(h.t, m.Resume())
		m.paused = false
	}
	if m.on {
		return
	}
	var join []string
	for _, peer := range h.machines {
		join = append(join, "--join", peer.Gossip)
	}
	must(h.t, m.Launch(join...))
	m.on = true
	ctx, cancel := context.WithTimeout(h.t.Context(), 8*time.Second)
	defer cancel()
	_ = m.WaitReady(ctx) // it may need the operator
}

// damage stops a node in order, so that its data are in tables, and changes a byte of one.
func (h *history) damage(m *machine) {
	if m.earlier || !m.serves(h.t.Context()) {
		return
	}
	h.happen(operation.Step{Event: operation.Stop}, m)
	tables, err := filepath.Glob(filepath.Join(m.DataDir(), "store", "*.sst"))
	must(h.t, err)
	if len(tables) > 0 {
		damage(h.t, m.DataDir(), filepath.Base(tables[h.random.IntN(len(tables))]))
	}
	h.boot(m)
}

func (m *machine) serves(ctx context.Context) bool {
	if !m.on || m.paused {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return m.WaitReady(ctx) == nil
}

func (h *history) write(m *machine) {
	ctx, i := h.t.Context(), h.writes
	if i == 30 || !m.serves(ctx) {
		return
	}
	h.writes++
	// The bill comes first, so that each disk with the increment has it.
	_, errBill := m.Client.Usage.Record(ctx, client.UsageEvent{
		EventID: fmt.Sprint(i), Agent: fmt.Sprint("write-", i), Model: "own", OccurredAt: rating.UnixMS(h.now().UnixMilli()),
		Usage: rating.Usage{InputTokens: 1},
	})
	if errBill == nil {
		h.billed |= 1 << i
	}
	if _, err := m.Client.KV.Increment(ctx, "counter", 1<<(2*i)); err == nil {
		m.had |= 1 << i
	}
}

// pass lets the nodes run for a time, as package operation does.
func (h *history) pass(d time.Duration) {
	rounds := []time.Duration{d}
	if d >= time.Hour {
		rounds = []time.Duration{0, d, 11 * time.Minute, 11 * time.Minute, 11 * time.Minute}
		h.correctClocks()
	}
	for _, round := range rounds {
		h.passed.Add(int64(round))
		task.Sleep(h.t.Context(), min(d, 1500*time.Millisecond))
		h.supervise()
	}
}

func (h *history) correctClocks() {
	for _, wrong := range h.wrong {
		wrong.Store(0)
	}
}

// supervise starts the processes again that have ended, and compares the others with the ledger.
func (h *history) supervise() {
	for _, m := range h.machines {
		if !m.on || m.paused {
			continue
		}
		select {
		case <-m.Process().Exited():
			h.kill(m)
			h.boot(m)
		default:
			_, _ = h.counted(m) // a node that loads has no answer
		}
	}
}

// counted returns the writes that a node has. It ends the test if one is lost or counts twice.
func (h *history) counted(m *machine) (has uint64, err error) {
	ctx, cancel := context.WithTimeout(h.t.Context(), 2*time.Second)
	defer cancel()
	entry, err := m.Client.KV.Get(ctx, "counter")
	if errors.Is(err, client.ErrNotFound) {
		entry.Counter = new(int64)
	} else if err != nil {
		return 0, err
	}
	for i := range h.writes {
		times := uint64(*entry.Counter) >> (2 * i) & 3
		if times > 1 || times < m.had>>i&1 {
			h.t.Fatalf("%s counts write %d %d times; its status: %s", m.Name, i, times, problems(h.t.Context(), m.Node))
		}
		has |= times << i
	}
	return has, nil
}
