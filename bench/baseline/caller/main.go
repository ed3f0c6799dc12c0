// Command caller measures calls of the Go client and of redis_rate, for bench/run/callers.go.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"

	"github.com/openclaw/clawd/client"
)

type load struct {
	Call, Prefix string
	AtOnce       int `json:"at_once"`
	Calls        int
}

func main() {
	c, err := client.New(os.Getenv("CLAWD_ADDR"), client.Options{APIKey: os.Getenv("OPENCLAW_API_KEY")})
	must(err)
	options, err := redis.ParseURL(os.Getenv("REDIS_URL"))
	must(err)
	limiter := redis_rate.NewLimiter(redis.NewClient(options))
	ctx := context.Background()
	calls := map[string]func(agent string){
		"consume": func(agent string) {
			d, err := c.Agents.Consume(ctx, agent, 1)
			must(cmp.Or(err, d.Err()))
		},
		"reserve": func(agent string) {
			d, err := c.Holds.Create(ctx, agent, client.HoldRequest{Tokens: new(int64(100))})
			must(cmp.Or(err, d.Err()))
			_, err = c.Holds.Settle(ctx, d.ID, 50)
			must(err)
		},
		"redis": func(agent string) {
			result, err := limiter.Allow(ctx, agent, redis_rate.PerHour(1_000_000))
			if err != nil || result.Allowed == 0 {
				panic(fmt.Sprint("a call was denied: ", err))
			}
		},
	}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var l load
		must(input.Decode(&l))
		measure(l, calls[l.Call])
	}
}

func measure(l load, call func(agent string)) {
	latencies := make([]time.Duration, l.Calls)
	before := cpuTime()
	var callers sync.WaitGroup
	for first := range l.AtOnce {
		callers.Go(func() {
			for number := first; number < l.Calls; number += l.AtOnce {
				began := time.Now()
				call(l.Prefix + "-" + strconv.Itoa(number%100))
				latencies[number] = time.Since(began)
			}
		})
	}
	callers.Wait()
	cpu := float64((cpuTime() - before).Microseconds()) / float64(l.Calls)
	slices.Sort(latencies)
	fmt.Printf(`{"cpu":%f,"latency":%d}`+"\n", cpu, latencies[l.Calls/2].Microseconds())
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
