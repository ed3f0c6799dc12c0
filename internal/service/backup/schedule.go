package backup

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

const (
	// alwaysKept is how many backups stay however short the retention is.
	alwaysKept = 3
	// maxTurn limits the length of a turn.
	maxTurn = 5 * time.Minute
)

// Schedule writes a backup whenever the newest one of the cluster is older than the interval.
//
// Every node runs one. When a backup is due, the nodes take turns in the order of their rank, and each looks at the target
// before it writes. So one node writes each backup, and the next one steps in if that fails. If two write, the target has
// one backup more.
type Schedule struct {
	Settings Settings
	Cluster  string
	Write    func(ctx context.Context, w io.Writer) error // writes an archive of the store
	Rank     func() int                                   // the number of nodes whose turn comes earlier
	Now      func() time.Time
	Log      *slog.Logger
	// OnNewest is called with the newest backup after each look at the target, or with the zero value if there is none.
	OnNewest func(Archive)
	// OnResult is called after each step with its error, or with nil.
	OnResult func(error)

	target   *Target
	dueSince time.Time // when this node first saw that the next backup is due
}

// Run follows the schedule until ctx ends. A failure does not end it.
func (s *Schedule) Run(ctx context.Context) {
	for {
		wait, err := s.step(ctx)
		if ctx.Err() != nil {
			return
		}
		s.OnResult(err)
		if err != nil {
			wait = s.turn()
		}
		task.Sleep(ctx, wait)
	}
}

// turn is the time that a node has for a backup before the next one begins.
func (s *Schedule) turn() time.Duration { return min(s.Settings.Interval/4, maxTurn) }

// step writes a backup if it is the turn of this node, and returns the time until the next step.
func (s *Schedule) step(ctx context.Context) (wait time.Duration, err error) {
	list, err := s.list(ctx)
	if err != nil {
		return 0, err
	}
	now := s.Now()
	if len(list) > 0 {
		if due := list[0].Created.Add(s.Settings.Interval); now.Before(due) {
			s.dueSince = time.Time{}
			return min(due.Sub(now), time.Hour), nil // also notices a backup that was deleted or written by hand
		}
	}
	if s.dueSince.IsZero() {
		s.dueSince = now
	}
	if left := s.dueSince.Add(time.Duration(s.Rank()) * s.turn()).Sub(now); left > 0 {
		return min(left, s.turn()), nil
	}
	location, err := s.target.Put(ctx, Name(s.Cluster, now), func(w io.Writer) error { return s.Write(ctx, w) })
	if err != nil {
		return 0, err
	}
	s.dueSince = time.Time{}
	s.Log.Info("wrote a backup", "location", location, "took", s.Now().Sub(now).Round(time.Millisecond).String())
	return s.turn(), s.deleteOld(ctx)
}

// list returns the backups of the cluster, the newest first. It ignores those that a wrong clock has dated in the future,
// which would suspend the schedule until then.
func (s *Schedule) list(ctx context.Context) ([]Archive, error) {
	if s.target == nil {
		target, err := OpenTarget(ctx, s.Settings.To)
		if err != nil {
			return nil, err
		}
		s.target = target
	}
	list, err := s.target.List(ctx)
	if err != nil {
		return nil, err
	}
	future := s.Now().Add(maxTurn)
	list = slices.DeleteFunc(list, func(a Archive) bool { return a.Cluster != s.Cluster || a.Created.After(future) })
	if len(list) == 0 {
		s.OnNewest(Archive{})
	} else {
		s.OnNewest(list[0])
	}
	return list, nil
}

func (s *Schedule) deleteOld(ctx context.Context) error {
	list, err := s.list(ctx)
	if err != nil {
		return err
	}
	// An age depends on a clock, so as many backups stay as the schedule writes within the retention.
	kept := max(alwaysKept, int(s.Settings.Retention/s.Settings.Interval))
	for _, a := range list[min(len(list), kept):] {
		if s.Now().Sub(a.Created) <= s.Settings.Retention {
			continue
		}
		if err := s.target.Delete(ctx, a); err != nil {
			return err
		}
	}
	return nil
}
