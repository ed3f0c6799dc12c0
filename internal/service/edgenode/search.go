package edgenode

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/cluster/discovery"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Search looks for full nodes while no home works. A working home names the others itself.
func (e *Role) Search(ctx context.Context) error {
	sources, err := discovery.Parse(e.Join, discovery.Environment{Now: e.SystemTime})
	if err != nil {
		return err // Validate said it before
	}
	var lines report.LogLimiter
	hasFound := false // from then on, outdated nodes do not end this one
	for wait := e.JoinInterval; ctx.Err() == nil; task.Sleep(ctx, wait-rand.N(wait/4+1)) {
		if e.State.Status().Problem == nil {
			wait = e.JoinInterval
			continue
		}
		found, err := e.lookUp(ctx, sources)
		if errors.Is(err, membership.ErrOutdated) && !hasFound {
			return err
		}
		hasFound = hasFound || err == nil
		wait = min(2*wait, 5*e.JoinInterval)
		e.searchErr.Store(&err)
		if err != nil {
			lines.Log(e.Log, slog.LevelInfo, e.SystemTime(), "no full node found yet; still trying", "reason", report.OneLine(err))
		} else if !e.State.Learn(e.Now(), found) && e.cutOff.Load() {
			return errClusterReplaced
		}
		task.Signal(e.kick)
	}
	return nil
}

// lookUp returns the members that the first answering address lists, except outdated ones.
func (e *Role) lookUp(ctx context.Context, sources []discovery.Source) (found []edge.Address, err error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var addrs []string
	for _, source := range sources {
		more, failed := source.Addresses(ctx)
		addrs, err = append(addrs, more...), errors.Join(err, failed)
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	addrs = addrs[:min(len(addrs), lookupsAtOnce)]
	lists, failures := make([][]membership.Member, len(addrs)), make([]error, len(addrs))
	var lookups sync.WaitGroup
	for i, addr := range addrs {
		lookups.Go(func() {
			lists[i], failures[i] = membership.Lookup(ctx, e.Network, e.Cluster, e.GossipKey, addr)
			if len(lists[i]) > 0 {
				cancel()
			}
		})
	}
	lookups.Wait()
	for i, members := range lists {
		for _, m := range members {
			if !m.IsOutdated() {
				found = append(found, edge.Address{Node: m.Node, Name: m.Name, Peer: m.Peer})
			}
		}
		if len(found) > 0 {
			return found, nil
		}
		err = cmp.Or(membership.RefuseToJoin(members), err, failures[i]) // all of them are outdated
	}
	return nil, cmp.Or(err, errors.New("--join names no address"))
}
