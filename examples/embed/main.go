// Command embed runs a node inside a program.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/node"
)

func main() {
	if err := run(context.Background(), "embedded-data"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, dir string) (err error) {
	const anyPort = "127.0.0.1:0"
	n, err := node.Open(ctx, node.Options{
		DataDir: dir, HTTPAddr: anyPort, PeerAddr: anyPort, GossipAddr: anyPort,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.Close(ctx)) }()
	select {
	case <-n.Ready():
	case <-n.Done():
		return errors.New("the node has stopped")
	}

	c, err := client.New(n.HTTPAddr(), client.Options{Timeout: time.Minute})
	if err != nil {
		return err
	}
	for range 2 {
		decision, err := c.Agents.Consume(ctx, "bot", 600)
		if err != nil {
			return err
		}
		fmt.Println("allowed:", decision.Allowed)
	}
	return nil
}
