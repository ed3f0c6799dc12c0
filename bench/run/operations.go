package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/client"
)

// operation is a request about a few names of its own, to which all other data are unrelated.
type operation struct {
	name string
	do   func(ctx context.Context, n *node, i int) error
}

const (
	listTen  = "list ten keys"
	watchTen = "watch ten keys with `initial`"
)

func errorOf[T any](_ T, err error) error { return err }

func ownKey(i int) string { return fmt.Sprint("own/", i%10) }

// operations run in this order. The first one creates the ten keys.
var operations = []operation{
	{"put with a TTL", func(ctx context.Context, n *node, i int) error {
		return errorOf(n.KV.Put(ctx, ownKey(i), []byte(storedValue), client.PutOptions{TTL: time.Hour}))
	}},
	{"get", func(ctx context.Context, n *node, i int) error { return errorOf(n.KV.Get(ctx, ownKey(i))) }},
	{"expire", func(ctx context.Context, n *node, i int) error { return n.KV.Expire(ctx, ownKey(i), time.Hour) }},
	{"increment a new counter", func(ctx context.Context, n *node, i int) error {
		return errorOf(n.KV.Increment(ctx, fmt.Sprint("counter/", i), 1))
	}},
	{"add to a set, and read it", func(ctx context.Context, n *node, i int) error {
		set := fmt.Sprint("set/", i)
		return errors.Join(errorOf(n.KV.Add(ctx, set, "member")), errorOf(n.KV.Members(ctx, set)))
	}},
	{listTen, func(ctx context.Context, n *node, _ int) error { return expectKeys(ctx, n, "own/", 10) }},
	{watchTen, watchOwnKeys},
	{"put, and delete by prefix", func(ctx context.Context, n *node, i int) error {
		prefix := fmt.Sprint("chat/", i, "/")
		return errors.Join(errorOf(n.KV.Put(ctx, prefix+"a", nil, client.PutOptions{})), errorOf(n.KV.DeletePrefix(ctx, prefix)))
	}},
	{"poll the emptied queue", func(ctx context.Context, n *node, _ int) error { return expectKeys(ctx, n, jobPrefix, 0) }},
	{"consume, a new agent", func(ctx context.Context, n *node, i int) error { return errorOf(n.Agents.Consume(ctx, ownAgent(i), 1)) }},
	{"hold and settle", func(ctx context.Context, n *node, i int) error {
		held, err := n.Holds.Create(ctx, ownAgent(i), client.HoldRequest{Tokens: new(int64(2))})
		return errors.Join(err, errorOf(n.Holds.Settle(ctx, held.ID, 1)))
	}},
	{"explain an agent", func(ctx context.Context, n *node, i int) error { return errorOf(n.Agents.Explain(ctx, ownAgent(i), 1)) }},
	{"list ten agents", func(ctx context.Context, n *node, _ int) error {
		return errorOf(n.Agents.List(ctx, client.ListOptions{Prefix: "own-", Limit: 10}))
	}},
}

func ownAgent(i int) string { return fmt.Sprint("own-", i) }

func expectKeys(ctx context.Context, n *node, prefix string, want int) error {
	keys := 0
	for _, err := range n.KV.All(ctx, prefix) {
		if err != nil {
			return err
		}
		keys++
	}
	if keys != want {
		return fmt.Errorf("%d keys begin with %s, want %d", keys, prefix, want)
	}
	return nil
}

func watchOwnKeys(ctx context.Context, n *node, _ int) error {
	puts := 0
	for event, err := range n.KV.Watch(ctx, client.WatchOptions{Prefix: "own/", Initial: true}) {
		if err != nil {
			return err
		}
		if event.Type == client.EventSynced {
			break
		}
		if event.Type == client.EventPut {
			puts++
		}
	}
	if puts != 10 {
		return fmt.Errorf("the watch has %d of 10 keys", puts)
	}
	return nil
}

// measure repeats an operation.
func (o operation) measure(ctx context.Context, n *node, round int) (cost, error) {
	const times = 100
	return costDuring(n.proc, times, func() error {
		for i := range times {
			if err := o.do(ctx, n, round*times+i); err != nil {
				return fmt.Errorf("%s: %w", o.name, err)
			}
		}
		return nil
	})
}
