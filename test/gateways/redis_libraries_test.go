//go:build system

package gateways

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Each library allows a user this number of calls per window. The window is longer than the test.
const (
	libraryLimit   = "20"
	librarySeconds = "1728000"
)

// limiterLibrary is a library in one of the programs under clients/.
type limiterLibrary struct {
	name          string
	reset, refund bool   // it can do that
	bucket        bool   // clawd keeps its state in a token bucket, and not in a counter
	refusal       string // why clawd refuses it
}

// limiterProgram runs applications with limiter libraries. It reads lines of the form
//
//	LIBRARY ACTION USER COUNT*URL...
//
// and performs the action (call, reset or refund) so many times with each server, all at once. It prints how many calls the library has
// allowed, "done" for the other actions, or an error.
type limiterProgram struct {
	in  io.Writer
	out *bufio.Scanner
}

func startLimiterProgram(t *testing.T, command ...string) *limiterProgram {
	t.Helper()
	cmd := exec.Command(command[0], append(command[1:], libraryLimit, librarySeconds)...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = in.Close()
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	})
	return &limiterProgram{in, bufio.NewScanner(out)}
}

// limiterTrial is a library with a database of its own on each server.
type limiterTrial struct {
	*limiterProgram
	limiterLibrary
	t        *testing.T
	database string
}

// at returns a target with count calls.
func (l *limiterTrial) at(addr string, count int) string {
	return fmt.Sprintf("%d*redis://:%s@%s/%s", count, adminKey, addr, l.database)
}

func (l *limiterTrial) send(action, user string, targets ...string) string {
	l.t.Helper()
	if _, err := fmt.Fprintln(l.in, l.name, action, user, strings.Join(targets, " ")); err != nil || !l.out.Scan() {
		l.t.Fatalf("the program has ended: %v", err)
	}
	return l.out.Text()
}

func (l *limiterTrial) expect(want, action, user string, targets ...string) {
	l.t.Helper()
	if got := l.send(action, user, targets...); got != want {
		l.t.Fatalf("%s for %s: got %s, want %s", action, user, got, want)
	}
}

// alone checks the library with one server, where the limit is exact.
func (l *limiterTrial) alone(addr string) {
	l.t.Helper()
	l.expect(libraryLimit, "call", "ada", l.at(addr, 30))
	l.expect("0", "call", "ada", l.at(addr, 1))
	l.expect(libraryLimit, "call", "bob", l.at(addr, 20))
	if l.refund {
		l.expect("done", "refund", "bob", l.at(addr, 2))
		l.expect("2", "call", "bob", l.at(addr, 5))
	}
	if l.reset {
		l.expect("done", "reset", "ada", l.at(addr, 1))
		l.expect(libraryLimit, "call", "ada", l.at(addr, 21))
	}
}

// together checks that nodes which begin a window at the same time lose no call.
func (l *limiterTrial) together(nodes []string, balancer string) {
	l.t.Helper()
	var clients []*redisClient
	for _, addr := range nodes {
		clients = append(clients, connectRedis(l.t, addr))
		clients[len(clients)-1].do("SELECT", l.database)
	}
	// No node can reach the count on its own, or if a call was lost.
	await := func(user string, calls int) {
		l.t.Helper()
		awaitRedis(l.t, func() string {
			for i, c := range clients {
				if counts := l.counts(c, user); !slices.Contains(counts, strconv.Itoa(calls)) {
					return fmt.Sprintf("node %d has the counts %v, want %d for %s", i, counts, calls, user)
				}
			}
			return ""
		})
	}
	l.expect("13", "call", "ada", l.at(balancer, 13)) // no node has the scripts yet
	await("ada", 13)
	l.expect("12", "call", "bob", l.at(nodes[0], 3), l.at(nodes[1], 4), l.at(nodes[2], 5))
	await("bob", 12)
	if l.refund {
		l.expect("done", "refund", "bob", l.at(nodes[0], 1), l.at(nodes[1], 1))
		await("bob", 10)
		l.expect("2", "call", "bob", l.at(nodes[2], 2))
		await("bob", 12)
	}
	l.expect("8", "call", "bob", l.at(nodes[1], 8))
	await("bob", 20)
	l.expect("0", "call", "bob", l.at(nodes[0], 2), l.at(nodes[1], 2), l.at(nodes[2], 2))
}

// counts returns the calls in all windows that have an end. Some libraries hash the name of the user.
func (l *limiterTrial) counts(c *redisClient, user string) (counts []string) {
	if l.bucket {
		limit, _ := strconv.Atoi(libraryLimit)
		state := c.do("CL.THROTTLE", "rate:"+user, strconv.Itoa(limit-1), libraryLimit, librarySeconds, "0").([]any)
		return []string{strconv.Itoa(limit - int(state[2].(int64)))}
	}
	for _, key := range c.keys("*") {
		if value, ok := c.do("GET", key).(string); ok && c.do("TTL", key).(int64) > 0 {
			counts = append(counts, value)
		}
	}
	return counts
}

func TestLimiterLibraries(t *testing.T) {
	t.Parallel()
	tools := installRedisTools(t)
	redis, single, nodes, edge := startRealRedis(t), startRedisNodes(t, 1)[0], startRedisNodes(t, 3), startRedisEdge(t)
	database := 0
	for _, p := range []struct {
		language  string
		command   []string
		libraries []limiterLibrary
	}{
		{"Node.js", []string{"node", tools + "/limiters.mjs"}, []limiterLibrary{
			{name: "rate-limiter-flexible", reset: true, refund: true},
			{name: "rate-limit-redis", reset: true, refund: true},
			{name: "fastify-rate-limit", refund: true},
			{name: "nestjs-throttler"},
		}},
		{"Python", []string{tools + "/python/bin/python", "clients/limiters.py"}, []limiterLibrary{
			{name: "limits-fixed-window", reset: true},
			{name: "limits-moving-window", refusal: "nodes cannot share a log of calls"},
			{name: "limits-sliding-window-counter", refusal: "nodes cannot move a counter"},
			{name: "django-ratelimit"},
		}},
		{"Go", []string{"go", "run", "-C", "clients/goredis", "./limiters"}, []limiterLibrary{
			{name: "ulule-limiter", reset: true},
			{name: "redis_rate", reset: true, bucket: true},
			{name: "redis_rate-at-most", reset: true, bucket: true},
		}},
	} {
		first := database + 1
		database += len(p.libraries)
		t.Run(p.language, func(t *testing.T) {
			t.Parallel()
			balancer := balanceRedis(t, nodes)
			program := startLimiterProgram(t, p.command...)
			for i, library := range p.libraries {
				with := func(server string, check func(*limiterTrial)) {
					t.Run(library.name+"/"+server, func(t *testing.T) { check(&limiterTrial{program, library, t, strconv.Itoa(first + i)}) })
				}
				with("Redis", func(l *limiterTrial) { l.alone(redis) })
				if library.refusal != "" {
					with("refused", func(l *limiterTrial) {
						if got := l.send("call", "ada", l.at(nodes[0], 1)); !strings.Contains(got, l.refusal) {
							l.t.Errorf("got %s", got)
						}
					})
					continue
				}
				with("one node", func(l *limiterTrial) { l.alone(single) })
				with("edge node", func(l *limiterTrial) { l.alone(edge) })
				with("three nodes", func(l *limiterTrial) { l.together(nodes, balancer) })
			}
		})
	}
}
