//go:build system

package gateways

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
)

// concurrentScripts are the scripts that concurrentForms names.
var concurrentScripts = map[string]string{
	"collect": `local n = redis.call('GET', KEYS[1]) redis.call('DEL', KEYS[1]) return n`,
	"move":    `local n = redis.call('GET', KEYS[1]) redis.call('SET', KEYS[2], n or 7) return n`,
	"cap":     `local n = redis.call('INCRBY', KEYS[1], 300) if n > 700 then redis.call('SET', KEYS[1], 5) end return n`,
	"count":   `local n = redis.call('INCR', KEYS[1]) redis.call('EXPIRE', KEYS[1], 90000) return n`,
}

// concurrentForms are the requests of clients that run at the same time. Semicolons separate the
// commands of a transaction. All values are numbers, so that no increment fails.
var concurrentForms = []string{
	"GET key", "INCR key", "INCRBY key number", "DECR key", "SET key number", "MSET key number key number", "DEL key", "DEL key key",
	"EXPIRE key 90000", "PERSIST key", "SET key number XX", "SET key number XX EX 90000", "SET key number NX", "SET key number GET",
	"GETSET key number", "GETSET key 0", "GETDEL key", "MSETNX key number key number",
	"EVAL collect 1 key", "EVAL move 2 {a} {b}", "EVAL count 1 key", "EVAL cap 1 key", "MULTI; DECR key; EVAL cap 1 key; EXEC",
	"MULTI; GET key; SET key number; EXEC", "MULTI; GET key; DEL key; EXEC", "MULTI; INCR key; SET key number; EXEC",
}

// request is the commands of one client in a round.
type request [][]string

// drawRequest fills in a form. The keys are {a} and {b}, which inRound renames.
func drawRequest(random *rand.Rand, form string) (r request) {
	for command := range strings.SplitSeq(form, ";") {
		args := strings.Fields(command)
		for i, word := range args {
			switch {
			case word == "key":
				args[i] = []string{"{a}", "{a}", "{b}"}[random.IntN(3)]
			case word == "number":
				args[i] = fmt.Sprint(random.IntN(1000))
			case concurrentScripts[word] != "":
				args[i] = concurrentScripts[word]
			}
		}
		r = append(r, args)
	}
	return r
}

// inRound gives the keys of a request names that no other round uses.
func (r request) inRound(round int) (commands [][]string) {
	names := strings.NewReplacer("{a}", fmt.Sprintf("{%d}a", round), "{b}", fmt.Sprintf("{%d}b", round))
	for _, args := range r {
		args = slices.Clone(args)
		for i := range args {
			args[i] = names.Replace(args[i])
		}
		commands = append(commands, args)
	}
	return commands
}

// drawRound returns a request for each client. It leaves out the one race in which clawd differs
// from Redis on purpose: an increment does not wait for SET with NX.
func drawRound(random *rand.Rand, clients int) (requests []request) {
	for {
		requests = nil
		for range clients {
			requests = append(requests, drawRequest(random, concurrentForms[random.IntN(len(concurrentForms))]))
		}
		text := fmt.Sprint(requests)
		increments := strings.Contains(text, "INCR") || strings.Contains(text, "DECR")
		if !increments || !strings.Contains(text, " NX]") {
			return requests
		}
	}
}

// orders returns all orders of n requests.
func orders(n int) (all [][]int) {
	if n == 0 {
		return [][]int{nil}
	}
	for _, order := range orders(n - 1) {
		for at := range n {
			all = append(all, slices.Insert(slices.Clone(order), at, n-1))
		}
	}
	return all
}

// Several clients of one node send a request each, at the same time. Redis must give the same
// replies, and end with the same keys, if it gets those requests in some order.
func TestConcurrentClientsOfOneNodeGetTheRepliesOfRedisInSomeOrder(t *testing.T) {
	t.Parallel()
	const clientCount = 4
	redis, addr := connectRedis(t, startRealRedis(t)), startRedisNodes(t, 3)[0]
	var clients []*redisClient
	for range clientCount {
		clients = append(clients, connectRedis(t, addr))
	}
	inspection := request{{"MGET", "{a}", "{b}"}, {"TTL", "{a}"}, {"TTL", "{b}"}}
	beginnings := []string{"DEL {a} {b}", "DEL {a} {b}; INCRBY {a} number; INCR {b}", "MSET {a} number {b} number", "DEL {a} {b}; INCR key; SET key number"}
	for round := range 10 * *redisSequences {
		random := rand.New(rand.NewPCG(uint64(round), 2))
		beginning := drawRequest(random, beginnings[random.IntN(len(beginnings))]).inRound(round)
		requests := drawRound(random, clientCount)
		clients[0].pipeline(beginning)
		got := make([]any, clientCount+1)
		var running sync.WaitGroup
		for i, c := range clients {
			running.Go(func() { got[i] = c.pipeline(requests[i].inRound(round)) })
		}
		running.Wait()
		clients[0].do("WAIT", "2", "0") // a write that erases another one may still be on its way
		got[clientCount] = clients[0].pipeline(inspection.inRound(round))

		explains := func(order []int) bool {
			redis.pipeline(beginning)
			want := make([]any, clientCount+1)
			for _, i := range order {
				want[i] = got[i]
				if !refusesCollection(requests[i], got[i].([]any)) {
					want[i] = redis.pipeline(requests[i].inRound(round))
				}
			}
			want[clientCount] = redis.pipeline(inspection.inRound(round))
			return sameReply(got, want, true)
		}
		if !slices.ContainsFunc(orders(clientCount), explains) {
			t.Errorf("round %d: after %q, no order of %q gives %v", round, beginning, requests, got)
		}
	}
}
