//go:build system

package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/process"
)

// swap replaces the value of a key if it is still the expected one; "" is an absent key.
type swap struct{ expected, next string }

var swapModel = porcupine.Model{
	Init: func() any { return "" },
	Step: func(state, input, won any) (bool, any) {
		if s := input.(swap); s.expected == state {
			return won.(bool), s.next
		}
		return !won.(bool), state
	},
}

// swappers are clients behind a balancer, which takes a node out before it stops.
type swappers struct {
	t     *testing.T
	since func() time.Duration
	// redis has the address of each node for clients of Redis. If it is set, the clients swap with scripts.
	redis map[*cluster.Node]string

	balancer sync.RWMutex
	nodes    []*cluster.Node

	mu        sync.Mutex
	histories map[string][]porcupine.Operation
	wins      int
}

func (s *swappers) call(method, path, body string, header http.Header) (status int, text string, _ http.Header) {
	s.balancer.RLock()
	defer s.balancer.RUnlock()
	url := baseOf(s.nodes[rand.IntN(len(s.nodes))]) + "/v1/kv/" + path
	req, _ := http.NewRequestWithContext(s.t.Context(), method, url, strings.NewReader(body))
	req.Header = header
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error(), nil
	}
	defer resp.Body.Close()
	content, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(content), resp.Header
}

func (s *swappers) swap(client int) {
	key := fmt.Sprint("key", rand.IntN(8))
	in := swap{next: fmt.Sprint(rand.Uint64())}
	if s.redis != nil {
		s.swapByScript(client, key, in)
		return
	}
	condition := http.Header{"If-None-Match": {"*"}}
	if status, value, header := s.call(http.MethodGet, key, "", http.Header{}); status == http.StatusOK {
		in.expected = value
		condition = http.Header{"If-Match": header["Etag"]}
	}
	began := s.since()
	status, text, header := s.call(http.MethodPut, key, in.next, condition)
	won := status/100 == 2
	op := porcupine.Operation{ClientId: client, Input: in, Output: won, Call: int64(began), Return: int64(s.since())}
	if decided := header.Get(wire.HeaderDecided); decided != wire.DecidedByCluster || !won && status != http.StatusPreconditionFailed {
		s.t.Errorf("status %d after %v, decided %q: %s", status, s.since()-began, decided, text)
	}
	s.record(key, op)
}

func (s *swappers) record(key string, op porcupine.Operation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.histories[key] = append(s.histories[key], op)
	if op.Output.(bool) {
		s.wins++
	}
}

// swapScript takes, hands over or releases a lock.
const swapScript = `
if (redis.call('GET', KEYS[1]) or '') ~= ARGV[1] then return 0 end
if ARGV[2] == '' then redis.call('DEL', KEYS[1]) else redis.call('SET', KEYS[1], ARGV[2], 'PX', 3600000) end
return 1`

func (s *swappers) swapByScript(client int, key string, in swap) {
	if rand.IntN(4) == 0 {
		in.next = ""
	}
	in.expected = s.callRedis("GET", key)
	began := s.since()
	reply := s.callRedis("EVAL", swapScript, "1", key, in.expected, in.next)
	if reply != ":0" && reply != ":1" {
		s.t.Errorf("the script got %q after %v", reply, s.since()-began)
	}
	s.record(key, porcupine.Operation{ClientId: client, Input: in, Output: reply == ":1", Call: int64(began), Return: int64(s.since())})
}

// callRedis returns the last line of a reply, or "" for a missing key.
func (s *swappers) callRedis(args ...string) string {
	s.balancer.RLock()
	defer s.balancer.RUnlock()
	conn, err := new(net.Dialer).DialContext(s.t.Context(), "tcp", s.redis[s.nodes[rand.IntN(len(s.nodes))]])
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	command := fmt.Sprintf("*%d\r\n", len(args))
	for _, arg := range args {
		command += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	_, _ = io.WriteString(conn, command+"QUIT\r\n")
	replies, _ := io.ReadAll(conn)
	reply := strings.TrimSuffix(string(replies), "\r\n+OK\r\n")
	return strings.TrimPrefix(reply[strings.LastIndexByte(reply, '\n')+1:], "$-1")
}

func (s *swappers) route(nodes ...*cluster.Node) {
	s.balancer.Lock()
	defer s.balancer.Unlock()
	s.nodes = nodes
}

// during swaps while something happens, and until 50 further swaps have won. Then it checks the history.
func (s *swappers) during(happen func()) {
	wins := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.wins
	}
	ctx, stop := context.WithCancel(s.t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	pace := time.NewTicker(time.Duration(shortly(1, 10)) * time.Millisecond)
	defer pace.Stop()
	for client := range 6 {
		clients.Go(func() {
			for ctx.Err() == nil && !s.t.Failed() {
				<-pace.C
				s.swap(client)
				s.swap(client)
			}
		})
	}
	happen()
	want := wins() + 50
	must(s.t, cluster.Until(within(s.t, time.Minute), func(context.Context) error {
		if have := wins(); have < want && !s.t.Failed() {
			return fmt.Errorf("%d of %d swaps have won", have, want)
		}
		return nil
	}))
	stop()
	clients.Wait()
	if s.t.Failed() { // A write without an answer may have won, but the history has it as lost.
		s.t.FailNow()
	}
	for key, history := range s.histories {
		if !porcupine.CheckOperations(swapModel, history) {
			s.t.Fatalf("the %d conditional writes of %s are not linearizable", len(history), key)
		}
	}
}

// startedWithRedis returns three running nodes, and their addresses for clients of Redis.
func startedWithRedis(t *testing.T) (*cluster.Cluster, map[*cluster.Node]string) {
	t.Helper()
	f, addrs := newCluster(t), map[*cluster.Node]string{}
	for _, name := range []string{"a", "b", "c"} {
		addr, err := process.FreeAddr()
		must(t, err)
		addrs[add(t, f, name, "--redis-addr", addr, "--redis-durability", "async-counters")] = addr
	}
	must(t, f.StartAll(within(t, patience)))
	return f, addrs
}

func TestAScriptHasOneWinnerWhileNodesRestartInTurn(t *testing.T) {
	t.Parallel()
	f, addrs := startedWithRedis(t)
	nodes := f.Nodes()
	s := &swappers{t: t, since: f.Since, nodes: nodes, redis: addrs, histories: map[string][]porcupine.Operation{}}
	s.during(func() {})
	s.restartInTurn(nodes)
	t.Logf("%d scripts have won", s.wins)
}

func (s *swappers) restartInTurn(nodes []*cluster.Node) {
	for i, n := range nodes[:min(len(nodes), shortly(3, 2))] {
		s.during(func() {
			s.route(slices.Delete(slices.Clone(nodes), i, i+1)...)
			must(s.t, n.Stop())
			must(s.t, n.Start(within(s.t, time.Minute)))
			s.route(nodes...)
		})
	}
}

func TestRedisClientsAndBatchesRaceForOneWinner(t *testing.T) {
	t.Parallel()
	f, addrs := startedWithRedis(t)
	var claims []func(key string) bool
	for i, n := range f.Nodes() {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addrs[n])
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		claims = append(claims, func(key string) bool {
			_, _ = fmt.Fprintf(conn, []string{"SET %s x NX\r\n", "SETNX %s x\r\n", "SET %s x NX EX 600\r\n"}[i], key)
			reply, _ := bufio.NewReader(conn).ReadString('\n')
			return reply == "+OK\r\n" || reply == ":1\r\n"
		}, func(key string) bool {
			body := `{"operations":[{"op":"put","key":"` + key + `","value":"x","if_none_match":"*"}]}`
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, baseOf(n)+"/v1/kv", strings.NewReader(body))
			req.Header.Set("Content-Type", "application/json")
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Error(err)
				return false
			}
			defer resp.Body.Close()
			reply, _ := io.ReadAll(resp.Body)
			return !strings.Contains(string(reply), `"status":412`)
		})
	}
	for job := range 50 {
		var winners atomic.Int32
		var all sync.WaitGroup
		for _, claim := range claims {
			all.Go(func() {
				if claim(fmt.Sprint("job", job)) {
					winners.Add(1)
				}
			})
		}
		all.Wait()
		if winners.Load() != 1 {
			t.Fatalf("job %d has %d winners", job, winners.Load())
		}
	}
}

func TestAConditionHasOneWinnerDuringRestartsAJoinAndAfterACrash(t *testing.T) {
	t.Parallel()
	f, nodes := started(t, "a", "b", "c")
	s := &swappers{t: t, since: f.Since, nodes: nodes, histories: map[string][]porcupine.Operation{}}
	s.during(func() {})
	s.restartInTurn(nodes)
	s.during(func() {
		must(t, add(t, f, "d").Start(within(t, time.Minute)))
		s.route(f.Nodes()...)
	})

	s.route(f.Nodes()[1:]...)
	must(t, nodes[0].Kill())
	s.during(func() {})
}

func TestAConditionHasOneWinnerWhileTwoNodesRestartInTurn(t *testing.T) {
	t.Parallel()
	f, nodes := started(t, "a", "b")
	s := &swappers{t: t, since: f.Since, nodes: nodes, histories: map[string][]porcupine.Operation{}}
	s.during(func() {})
	s.restartInTurn(nodes)
}
