//go:build system && accidents

package ledger

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/sim/operation"
)

// hesitation is how long the operator waits for the nodes before accepting a loss.
const hesitation = 20 * time.Second

// recover starts and upgrades all members, and follows the advice of each status until all nodes
// are ok and have the same writes.
func (h *history) recover() {
	h.correctClocks()
	for _, m := range h.machines {
		h.boot(m)
	}
	h.pass(11 * time.Minute)
	h.until(h.silentGaps)
	for _, m := range h.machines {
		if m.earlier {
			h.happen(operation.Step{Event: operation.Stop}, m)
			h.boot(m)
		}
	}
	ctx, decided := within(h.t), time.Now()
	for {
		h.pass(time.Minute)
		err := h.unrecovered()
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			h.t.Fatal(err)
		}
		h.forgetLost()
		if time.Since(decided) > hesitation && h.acceptOneLoss() {
			decided = time.Now()
		}
	}
}

// silentGaps names a node of this release that lacks a write of a peer, and has no problem with its
// store. The peer may run the last release.
func (h *history) silentGaps(ctx context.Context) error {
	h.supervise()
	var all uint64
	for _, m := range h.machines {
		has, _ := h.counted(m) // a node that loads has no answer
		all |= has
	}
	for _, m := range h.machines {
		has, err := h.counted(m)
		lacksSome := err == nil && all&^has != 0
		if text := problems(ctx, m.Node); lacksSome && !m.earlier && !strings.Contains(text, "store: ") {
			return fmt.Errorf("%s has the writes %b of %b, and its status is %q", m.Name, has, all, text)
		}
	}
	return nil
}

// unrecovered returns what keeps the cluster from being sound.
func (h *history) unrecovered() error {
	var errs []error
	var all []uint64
	for _, m := range h.machines {
		has, err := h.counted(m)
		if text := problems(h.t.Context(), m.Node); text != "" {
			err = errors.New(text)
		} else if err == nil {
			err = h.compareBill(m, has)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", m.Name, err))
		}
		all = append(all, has)
	}
	if slices.Min(all) != slices.Max(all) {
		errs = append(errs, fmt.Errorf("the nodes have the writes %b", all))
	}
	return errors.Join(errs...)
}

func (h *history) compareBill(m *machine, has uint64) error {
	s, err := m.Client.Usage.OfTenant(h.t.Context(), client.StatementOptions{From: time.Now().AddDate(0, 0, -2), To: h.now(), GroupBy: "agent"})
	tokens := map[string]uint64{}
	for _, item := range s.Items {
		tokens[item.Agent] = item.InputTokens
	}
	for i := range h.writes {
		if got := tokens[fmt.Sprint("write-", i)]; got > 1 || got < (has&h.billed)>>i&1 {
			return errors.Join(err, fmt.Errorf("write %d is billed %d times", i, got))
		}
	}
	return err
}

// forgetLost removes the members whose data directories are gone, if a status asks for that.
func (h *history) forgetLost() {
	var identities string
	for _, m := range h.machines {
		text, err := os.ReadFile(filepath.Join(m.DataDir(), "store", "identity.json"))
		if err != nil {
			return // it is being rebuilt
		}
		identities += string(text)
	}
	for _, m := range h.machines {
		if problems(h.t.Context(), m.Node) == "" {
			continue
		}
		info, _ := m.Client.Cluster.Get(h.t.Context()) // the operator tries again
		for _, member := range info.Members {
			if member.State == wire.StateFailed && !strings.Contains(identities, member.Node) {
				_, _ = m.Client.Cluster.Forget(h.t.Context(), member.Node)
			}
		}
	}
}

// acceptOneLoss decides for the first node that serves, wherever a status offers that choice.
func (h *history) acceptOneLoss() (accepted bool) {
	keep := ""
	if at := slices.IndexFunc(h.machines, func(m *machine) bool { return m.serves(h.t.Context()) }); at >= 0 {
		keep = h.machines[at].Name
	}
	for _, m := range h.machines {
		text := problems(h.t.Context(), m.Node)
		offersChoice := strings.Contains(text, " "+keep+" lacks ") || keep == ""
		if offersChoice && strings.Contains(text, "accept-loss") {
			h.t.Logf("the operator accepts the loss on %s: %s", m.Name, text)
			m.had = 0
			command(h.t, nil, "data", "rebuild", "--from", keep, "--accept-loss", "--data-dir", m.DataDir())
			return true
		}
	}
	return false
}
