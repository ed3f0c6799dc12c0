package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/ratelimit"
)

// The limit of each agent, in calls.
const (
	rate     = 15 // per second
	capacity = 30
)

// limiter decides the calls of a caller in a region.
type limiter struct {
	name   string
	decide func(ctx context.Context, region int, agent string) (allowed bool, err error)
}

func (w *world) limiters(ctx context.Context) ([]limiter, error) {
	script, err := os.ReadFile("bench/baseline/bucket.lua")
	if err != nil {
		return nil, err
	}
	for _, mode := range []string{ratelimit.ModeEventual, ratelimit.ModeStrict} {
		var policy client.Policy
		text := fmt.Sprintf(`{"name":%q,"match":"%[1]s-*","mode":%[1]q,"capacity":%d,"refill_rate":%d,"interval_seconds":1}`, mode, capacity, rate)
		if err := json.Unmarshal([]byte(text), &policy); err != nil {
			return nil, err
		}
		if _, err := w.nodes[us].Client.Policies.Put(ctx, policy); err != nil {
			return nil, err
		}
	}
	task.Sleep(ctx, 5*time.Second) // the policies spread, and the strict shares fill
	own := [regions]int{us, eu, ap}
	return []limiter{
		w.clawd("clawd", ratelimit.ModeEventual),
		w.clawd("clawd, strict limit", ratelimit.ModeStrict),
		w.redis("One central Redis", string(script), [regions]int{us, us, us}, 1),
		w.redis("A Redis in each region, with the whole limit", string(script), own, 1),
		w.redis("A Redis in each region, with a third", string(script), own, regions),
	}, nil
}

func (w *world) clawd(name, mode string) limiter {
	return limiter{name, func(ctx context.Context, region int, agent string) (bool, error) {
		decision, err := w.nodes[region].Client.Agents.Consume(ctx, mode+"-"+agent, 1)
		return decision.Allowed, err
	}}
}

// redis keeps a part of each limit on the server of each region. Its connections stay open, and
// no call waits behind another one.
func (w *world) redis(name, script string, servers [regions]int, parts int) limiter {
	var idle [regions]chan net.Conn
	for i := range idle {
		idle[i] = make(chan net.Conn, 1024) // more than the calls that can be open
	}
	return limiter{name, func(ctx context.Context, region int, agent string) (allowed bool, err error) {
		var conn net.Conn
		select {
		case conn = <-idle[region]:
		default:
			if conn, err = w.hosts[region].Dial(ctx, "tcp", w.hosts[servers[region]].Addr.String()+":6379"); err != nil {
				return false, err
			}
		}
		// The server's clock counts, because the calls of three regions arrive out of order.
		timed := "local t = redis.call('TIME'); ARGV[3] = t[1] * 1000 + math.floor(t[2] / 1000)\n" + script
		allowed, err = eval(ctx, conn, "EVAL", timed, "1", name+agent, strconv.Itoa(capacity/parts), strconv.Itoa(rate/parts), "0", "1")
		if err != nil {
			return false, errors.Join(err, conn.Close())
		}
		idle[region] <- conn
		return allowed, nil
	}}
}

func eval(ctx context.Context, conn net.Conn, words ...string) (bool, error) {
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return false, err
	}
	command := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(word), word)
	}
	if _, err := conn.Write(command); err != nil {
		return false, err
	}
	var allowed, level int
	_, err := fmt.Fscanf(bufio.NewReader(conn), "*2\n:%d\n:%d\n", &allowed, &level)
	return allowed == 1, err
}
