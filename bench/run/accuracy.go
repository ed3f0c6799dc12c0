package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/test/netns"
)

const (
	smallLimit, mediumLimit, largeLimit = 5, 100, 1_000_000_000

	longRoundTrip = 80 * time.Millisecond
	// limiterConnections are spread over the three hosts in turn.
	limiterConnections = 30
)

// scene is what each of some new users does.
type scene struct {
	limit, calls int
	pause        time.Duration // between an answer and the next call; 0 = all calls at once
	users        int           // without a delay between the hosts
}

var scenes = []scene{
	{smallLimit, 18, 5 * time.Millisecond, 40},
	{smallLimit, 5, 0, 1000},
	{smallLimit, 30, 0, 1000},
	{mediumLimit, 150, time.Millisecond, 5},
}

func (sc scene) String() string {
	if sc.pause == 0 {
		return fmt.Sprintf("%d; %d at once", sc.limit, sc.calls)
	}
	return fmt.Sprintf("%d; %d, %d ms apart", sc.limit, sc.calls, sc.pause.Milliseconds())
}

// outcome adds up the trials of a scene.
type outcome struct {
	users, exact, admitted, wronglyDenied int
	millis                                []float64
}

func (o *outcome) mean() float64 { return float64(o.admitted) / float64(o.users) }

func (o *outcome) String() string {
	text := fmt.Sprintf("%.4g in %s", o.mean(), micros(1000*median(o.millis)))
	if o.wronglyDenied > 0 {
		text += fmt.Sprintf(", %.2g wrongly denied", float64(o.wronglyDenied)/float64(o.users))
	}
	return text
}

// accuracy compares what three nodes admit, and what that costs, with Gubernator and Redis.
func accuracy(ctx context.Context, b *bench) (s section, err error) {
	gubernator, err := installGubernator(ctx)
	if err != nil {
		return s, err
	}
	s.Setup = "Three hosts take turns calling the limiter. Each runs a node, and the first also runs Redis. Gubernator " +
		gubernatorVersion + " is called over HTTP. In the first column, *5; 30 at once* means that a new user has a limit of 5, and makes 30 calls at once. " +
		"A result such as *5 in 180 µs* means that 5 of those calls were allowed on average, and that the median call took 180 µs. " +
		"No call was wrongly denied, unless the result says so. The CPU time is that of all servers under 30 busy connections."
	near, err := netns.NewSwitch()
	if err != nil {
		return s, err
	}
	far := netns.NewWire(1)
	defer func() { err = errors.Join(err, b.stopAll(), near.Close(), far.Close()) }()
	if err := b.compareLimiters(ctx, &s, gubernator, near.Host, nil); err != nil {
		return s, err
	}
	err = b.compareLimiters(ctx, &s, gubernator, far.Host, func() { far.SetAll(netns.Link{Delay: longRoundTrip / 2}) })
	return s, err
}

// compareLimiters adds the rows of one network. delay, if it is not nil, makes the round trip long.
func (b *bench) compareLimiters(ctx context.Context, s *section, gubernator string, host func(string) (*netns.Host, error), delay func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	limiters, err := b.connectLimiters(ctx, gubernator, host)
	if err != nil {
		return err
	}
	if delay == nil {
		columns := []string{"limit; calls"}
		for _, l := range limiters {
			columns = append(columns, l.label)
		}
		s.head(columns...)
		if err := b.compareCost(ctx, s, limiters); err != nil {
			return err
		}
	} else {
		delay()
	}
	for _, sc := range scenes {
		row := []string{sc.String()}
		if delay != nil {
			row[0] += "; round trip 80 ms"
			sc.users = min(max(sc.users/5, 1), 20)
		}
		outcomes := make([]outcome, len(limiters))
		for i, l := range limiters {
			// The turns of the other limiters can outlast the idle timeout of a server.
			if err := l.connect(ctx); err != nil {
				return err
			}
			for range sc.users {
				if err := l.try(sc, &outcomes[i]); err != nil {
					return err
				}
			}
			row = append(row, outcomes[i].String())
		}
		s.row(row...)
		b.say("%q", row)
		switch eventual, strict := outcomes[0], outcomes[1]; {
		case delay != nil || sc.limit != smallLimit:
		case sc.pause > 0:
			s.Goals = append(s.Goals, goal.AtMost("default limit of "+row[0]+": admitted", eventual.mean(), 5.3, "%.2f"))
		default:
			s.Goals = append(s.Goals, goal.AtLeast("strict limit of "+row[0]+": exact trials", float64(strict.exact), float64(sc.users), "%.0f"))
		}
	}
	return b.stopAll()
}

// connectedLimiter is a limiter with open connections from all hosts.
type connectedLimiter struct {
	*limiter
	hosts []*netns.Host
	conns []*bufio.ReadWriter
}

// connect replaces the connections with new ones, which end with ctx.
func (l connectedLimiter) connect(ctx context.Context) error {
	dialing, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	for i := range l.conns {
		conn, err := l.hosts[i%len(l.hosts)].Dial(dialing, "tcp", l.addr)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		l.conns[i] = bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn))
		if _, err := l.ask(l.conns[i], "first", largeLimit); err != nil {
			return err
		}
	}
	return nil
}

// connectLimiters starts both modes of clawd, both of Gubernator, and Redis, in that order. The
// connections end with ctx.
func (b *bench) connectLimiters(ctx context.Context, gubernator string, host func(string) (*netns.Host, error)) (list []connectedLimiter, err error) {
	starting, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	hosts := make([]*netns.Host, 3)
	for i := range hosts {
		if hosts[i], err = host(fmt.Sprint("n", i)); err != nil {
			return nil, err
		}
	}
	redis, redisErr := b.redisOn(hosts[0])
	ours, ourErr := b.clawdOn(starting, hosts)
	theirs, theirErr := b.gubernatorOn(starting, gubernator, hosts)
	if err := errors.Join(redisErr, ourErr, theirErr); err != nil {
		return nil, err
	}
	for _, l := range append(slices.Concat(ours, theirs), redis) {
		c := connectedLimiter{limiter: l, hosts: hosts, conns: make([]*bufio.ReadWriter, limiterConnections)}
		if err := c.connect(ctx); err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	return list, nil
}

// try plays a scene for one new user.
func (l connectedLimiter) try(sc scene, o *outcome) (failed error) {
	user := fmt.Sprint(rand.Uint64())
	admitted := 0
	var mu sync.Mutex
	var calls sync.WaitGroup
	for i := range sc.calls {
		calls.Go(func() {
			began := time.Now()
			allowed, err := l.ask(l.conns[i%len(l.conns)], user, sc.limit)
			mu.Lock()
			defer mu.Unlock()
			failed = errors.Join(failed, err)
			o.millis = append(o.millis, time.Since(began).Seconds()*1000)
			if allowed {
				admitted++
			}
		})
		if sc.pause > 0 {
			calls.Wait()
			time.Sleep(sc.pause)
		}
	}
	calls.Wait()
	o.users++
	o.admitted += admitted
	o.wronglyDenied += max(sc.limit-admitted, 0)
	if admitted == sc.limit {
		o.exact++
	}
	return failed
}

// compareCost adds the CPU time of a decision. Under the small limit, each user makes about eight calls.
func (b *bench) compareCost(ctx context.Context, s *section, limiters []connectedLimiter) error {
	const calls = 24_000
	for _, limit := range []int{largeLimit, smallLimit} {
		cpu := make([][]float64, len(limiters))
		for round := range b.options.rounds {
			user := func() string { return fmt.Sprint("known", rand.IntN(calls/8)) }
			if limit == smallLimit {
				user = func() string { return fmt.Sprint(round, "new", rand.IntN(calls/8)) }
			}
			for i, l := range limiters {
				took, err := l.flood(ctx, calls, limit, user)
				if err != nil {
					return err
				}
				cpu[i] = append(cpu[i], float64(took.Microseconds())/calls)
			}
		}
		row := []string{fmt.Sprintf("%d; CPU µs per call", limit)}
		for i := range limiters {
			row = append(row, spreadTo(0, cpu[i]))
		}
		s.row(row...)
		cheaper := cpu[2]
		if median(cpu[3]) < median(cheaper) {
			cheaper = cpu[3]
		}
		s.Goals = append(s.Goals, goal.AtMost(fmt.Sprintf("limit of %d: CPU ÷ Gubernator's cheaper mode", limit), median(ratios(cpu[0], cheaper)), 0.5, "%.2f"))
	}
	return nil
}

// flood sends calls on all connections, and returns the CPU time of the servers until they are idle.
func (l connectedLimiter) flood(ctx context.Context, calls, limit int, user func() string) (time.Duration, error) {
	before, err := cpuOf(l.procs)
	errs := make([]error, len(l.conns))
	var senders sync.WaitGroup
	for i, conn := range l.conns {
		senders.Go(func() {
			for sent := 0; sent < calls/len(l.conns) && errs[i] == nil; sent++ {
				_, errs[i] = l.ask(conn, user(), limit)
			}
		})
	}
	senders.Wait()
	if err := errors.Join(err, errors.Join(errs...), settle(ctx, l.procs)); err != nil {
		return 0, err
	}
	after, err := cpuOf(l.procs)
	return after - before, err
}
