package client_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/clawd/client"
)

func TestSimultaneousCallsHaveTheOutcomesOfSingleOnes(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	putPolicy(t, c, `{"name":"exact","match":"exact*","capacity":1000,"refill_rate":1,"interval_seconds":86400,"mode":"strict"}`)
	names := []string{"a", "e\u0301", "a b/c?d#e%", "exact", "b"}
	play := func(way string, i int) (outcomes string) {
		for round := range 8 {
			agent := fmt.Sprint(names[i%len(names)], way, i)
			if i == 0 && round == 5 {
				agent = strings.Repeat("x", 2000)
			}
			d, err := c.Agents.Consume(t.Context(), agent, []int64{1, 70, 400, 1001}[i%4])
			outcomes += fmt.Sprintln(d.Allowed, d.Remaining, d.Violated, err == nil, errors.Is(err, client.ErrInvalid))
		}
		return outcomes
	}
	var alone, shared [40]string
	for i := range alone {
		alone[i] = play("alone", i)
	}
	var callers sync.WaitGroup
	for i := range shared {
		callers.Go(func() { shared[i] = play("shared", i) })
	}
	callers.Wait()
	if !slices.Equal(alone[:], shared[:]) {
		t.Errorf("alone:\n%v\nshared:\n%v", alone, shared)
	}
}

func TestACallAboveTheLimitIsADenial(t *testing.T) {
	t.Parallel()
	c, _ := realNode(t, t.TempDir(), "127.0.0.1:0")
	if _, err := c.Agents.Consume(t.Context(), "a", 1001); !errors.Is(err, client.ErrDenied) || !errors.Is(err, client.ErrInvalid) {
		t.Errorf("the error is %v, want both ErrDenied and ErrInvalid", err)
	}
}
