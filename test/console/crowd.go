package console

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"sync"
	"time"

	"github.com/openclaw/clawd/test/cluster"
)

// Play loads the nodes until ctx ends: steady services, one agent far above its limit, chats whose demand on the pool
// comes in waves, and changing keys. It ignores the responses, because tests stop nodes on purpose.
func (s *Stage) Play(ctx context.Context) {
	var wg sync.WaitGroup
	nodes := s.cluster.Nodes()
	var names []string
	for _, service := range services {
		names = append(names, "agent:"+service)
	}
	wg.Go(func() {
		s.cluster.Offer(ctx, cluster.Load{Nodes: nodes, PerSecond: 120, Agents: names, Tokens: 7, Seed: 1})
	})
	wg.Go(func() {
		s.cluster.Offer(ctx, cluster.Load{Nodes: nodes, PerSecond: 20, Agents: names[:2], Tokens: 60, Seed: 2})
	})
	wg.Go(func() {
		s.cluster.Offer(ctx, cluster.Load{Nodes: nodes, PerSecond: 15, Agents: []string{scraper}, Tokens: 2, Seed: 3})
	})
	wg.Go(func() { s.chat(ctx) })
	wg.Wait()
}

// Surge lets two customers send far too much for some minutes, so that the picture of the first page has a peak.
func (s *Stage) Surge(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-time.After(8 * time.Minute):
	}
	ctx, cancel := context.WithTimeout(ctx, 150*time.Second)
	defer cancel()
	customers := []string{"paid:acme", "paid:acme", "paid:acme", "paid:globex"}
	s.cluster.Offer(ctx, cluster.Load{Nodes: s.cluster.Nodes(), PerSecond: 90, Agents: customers, Tokens: 50, Seed: 4})
}

// chat sends the requests of the chats five times per second, and reports the state of the downstream once per second.
func (s *Stage) chat(ctx context.Context) {
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for round := 0; ; round++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		wave := 6 + 4*math.Sin(float64(round)/40)
		for i, chat := range chats {
			tokens := max(int64(wave*float64(5-i)/5), 1)
			s.cluster.Ask(ctx, s.cluster.Nodes()[(round+i)%len(nodeNames)], chat, tokens)
		}
		if round%5 == 0 {
			s.report(ctx, round)
		}
	}
}

func (s *Stage) report(ctx context.Context, round int) {
	latency := 180 + 60*math.Sin(float64(round)/25)
	for _, c := range [][2]string{
		{"/v1/feedback", fmt.Sprintf(`{"reports":[{"pool":%q,"requests":40,"errors":0,"latency_ms_sum":%.0f,"window_seconds":1}]}`, poolName, latency*40)},
		{"/v1/kv/count:sessions/increment", fmt.Sprintf(`{"by":%d}`, round%7+1)},
	} {
		_ = s.ask(ctx, http.MethodPost, c[0], c[1]) // keys may exist by now
	}
}
