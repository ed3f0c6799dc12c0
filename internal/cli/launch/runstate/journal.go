package runstate

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch/terms"
	"github.com/openclaw/clawd/rating"
)

// A journal is a file with the IDs of the holds of one run, one on each line. The run locks it, and removes it when its calls
// are settled. A journal without a lock is therefore that of a killed run, whose open holds would make other calls wait
// until they expire.

// RunHoldMark precedes the ID of a hold for the budget of a run, whose money the agent holds as well.
const RunHoldMark = "+"

// OpenJournal creates the journal of a session. The caller has the lock of setupFile.
func (s *State) OpenJournal(session string) (*os.File, error) {
	return s.lock(filepath.Join(runsDir, session), exclusive)
}

// SettleKilled ends the open holds of killed runs, and returns their money. Nobody knows what these calls have used, so each
// counts with all that it holds. The caller has the lock of setupFile.
func (s *State) SettleKilled(ctx context.Context) (charged rating.Nano, err error) {
	entries, err := os.ReadDir(filepath.Join(s.dir, runsDir))
	if err != nil {
		return 0, err
	}
	for _, entry := range entries {
		name := filepath.Join(runsDir, entry.Name())
		if !s.canLock(name, exclusive) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(s.dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue // Its run has just ended.
		}
		if err != nil {
			return charged, err
		}
		for id := range strings.FieldsSeq(string(text)) {
			id, repeatsOther := strings.CutPrefix(id, RunHoldMark)
			money, err := settleOpen(ctx, s.Client, id)
			if err != nil {
				return charged, fmt.Errorf("cannot settle the calls of the killed run %s: %w", entry.Name(), err)
			}
			if !repeatsOther {
				charged += money
			}
		}
		if err := s.RemoveRunBudgets(ctx, entry.Name()); err != nil {
			return charged, err
		}
		if err := os.Remove(filepath.Join(s.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return charged, err
		}
	}
	return charged, nil
}

// settleOpen settles a hold with its held amounts if it is open, and returns its money.
func settleOpen(ctx context.Context, cl *client.Client, id string) (rating.Nano, error) {
	h, err := cl.Holds.Get(ctx, id)
	if err == nil && h.State == "open" && h.Money != nil {
		_, err = cl.Holds.SettleWith(ctx, id, client.Settlement{Tokens: &h.Tokens, Amounts: &client.SettleAmounts{Money: &h.Money.Held}})
		return h.Money.Held, err
	}
	if _, answered := errors.AsType[*client.Error](err); answered {
		return 0, nil // The node has forgotten the hold, or the line is incomplete.
	}
	return 0, err
}

// RemoveRunBudgets removes the budgets of a run and of the runs inside it.
func (s *State) RemoveRunBudgets(ctx context.Context, session string) error {
	for p, err := range s.Client.Policies.All(ctx) {
		if err != nil {
			return err
		}
		if !terms.IncludesSession(session, terms.SessionOfOwner(&p)) {
			continue
		}
		for _, remove := range []func(context.Context, string) error{s.Client.Agents.Delete, s.Client.Policies.Delete} {
			if err := remove(ctx, p.Name); err != nil && !errors.Is(err, client.ErrNotFound) {
				return err
			}
		}
	}
	return nil
}
