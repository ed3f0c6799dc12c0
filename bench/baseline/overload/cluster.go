package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/process"
)

// cluster has real nodes on loopback. Package test/cluster would add all their dependencies to this module.
type cluster struct {
	dir     string
	gossip  string // of the newest node
	nodes   []*process.Process
	clients []*client.Client
}

// start needs stop, even if it fails.
func (c *cluster) start(ctx context.Context, clawd string, size int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	c.dir, err = os.MkdirTemp("", "clawd-overload-")
	for err == nil && len(c.nodes) < size {
		err = c.add(ctx, clawd)
	}
	return err
}

func (c *cluster) add(ctx context.Context, clawd string) error {
	addr, addrErr := process.FreeAddr()
	gossip, gossipErr := process.FreeAddr()
	if err := errors.Join(addrErr, gossipErr); err != nil {
		return err
	}
	name := fmt.Sprint("n", len(c.nodes))
	data := filepath.Join(c.dir, name)
	argv := []string{clawd, "serve", "--name", name, "--data-dir", data, "--http-addr", addr, "--peer-addr", "127.0.0.1:0", "--gossip-addr", gossip}
	if c.gossip != "" {
		argv = append(argv, "--join", c.gossip)
	}
	c.gossip = gossip
	node, err := process.Start(process.Command{Argv: argv, Log: data + ".log"})
	if err != nil {
		return err
	}
	c.nodes = append(c.nodes, node)
	toNode, err := client.New(addr, client.Options{})
	if err != nil {
		return err
	}
	c.clients = append(c.clients, toNode)
	return node.WaitReady(ctx, "http://"+addr)
}

func (c *cluster) stop(ctx context.Context) (err error) {
	for _, toNode := range c.clients {
		err = errors.Join(err, toNode.Close(ctx))
	}
	for _, node := range c.nodes {
		err = errors.Join(err, node.Kill())
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}
