package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/witness"
	"github.com/openclaw/clawd/test/netns"
	"github.com/openclaw/clawd/test/process"
)

// Cluster is a cluster of processes with the responses that its clients received.
type Cluster struct {
	Book witness.Book
	// RequestTimeout is the timeout of clients of nodes that are added later. It is long, so that a busy machine does
	// not look like a failed node. Shorten it in tests that make nodes hang.
	RequestTimeout time.Duration

	bin   string
	dir   string
	flags []string
	nodes []*Node
	began time.Time
}

// New returns a cluster without nodes. Data and logs go below dir; every node gets
// the flags.
func New(bin, dir string, flags ...string) *Cluster {
	return &Cluster{bin: bin, dir: dir, flags: flags, began: time.Now(), RequestTimeout: time.Minute}
}

// Since is the time on the clients' clock, which the Book uses.
func (f *Cluster) Since() time.Duration { return time.Since(f.began) }

// Nodes returns the nodes in the order they were added.
func (f *Cluster) Nodes() []*Node { return slices.Clone(f.nodes) }

// place is where a node's process and its clients are.
type place interface {
	Start(process.Command) (*process.Process, error)
	Dial(ctx context.Context, network, addr string) (net.Conn, error)
}

// here is the machine itself.
type here struct{}

func (here) Start(c process.Command) (*process.Process, error) { return process.Start(c) }

func (here) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, network, addr)
}

// Add makes a node on loopback without starting it.
func (f *Cluster) Add(name string, flags ...string) (*Node, error) {
	s, err := OnLoopback(name)
	if err != nil {
		return nil, err
	}
	return f.add(here{}, s, flags)
}

// AddOn makes a node on a host of a network without starting it. Its public
// listener is on the host's loopback, the others on the network.
func (f *Cluster) AddOn(h *netns.Host, flags ...string) (*Node, error) {
	s := Serve{h.Name, "127.0.0.1:8080", netip.AddrPortFrom(h.Addr, 8081).String(), netip.AddrPortFrom(h.Addr, 7946).String()}
	return f.add(h, s, append(flags, "--insecure"))
}

func (f *Cluster) add(at place, s Serve, flags []string) (*Node, error) {
	name := s.Name
	if slices.ContainsFunc(f.nodes, func(n *Node) bool { return n.Name == name }) {
		return nil, fmt.Errorf("cluster: there is a node %q already", name)
	}
	hc := &http.Client{Transport: &http.Transport{
		DialContext: at.Dial, MaxIdleConns: 256, MaxIdleConnsPerHost: 256, IdleConnTimeout: 10 * time.Second,
	}}
	// No retries, so that each request is one entry of the book.
	c, err := client.New("http://"+s.HTTP, client.Options{HTTPClient: hc, MaxRetries: -1, Timeout: f.RequestTimeout})
	if err != nil {
		return nil, err
	}
	n := &Node{
		Serve: s, Client: c, Dir: filepath.Join(f.dir, name),
		cluster: f, at: at, http: hc, flags: append(slices.Clone(f.flags), flags...),
	}
	f.nodes = append(f.nodes, n)
	return n, nil
}

// StartAll starts the nodes one after the other.
func (f *Cluster) StartAll(ctx context.Context) error {
	for _, n := range f.nodes {
		if err := n.Start(ctx); err != nil {
			return err
		}
	}
	return f.Assembled(ctx, f.nodes...)
}

// StartAllWithSchema5 is StartAll for a cluster that writes no compact formats. The nodes must run
// 0.10.0 or 0.11.0, which keep schema 5 if the first node expects a peer, but starts without one.
func (f *Cluster) StartAllWithSchema5(ctx context.Context) error {
	first, last := f.nodes[0], f.nodes[len(f.nodes)-1]
	if err := first.Launch("--join", last.Gossip, "--start-alone", "--sync-wait=500ms"); err != nil {
		return err
	}
	if err := first.WaitReady(ctx); err != nil {
		return err
	}
	for _, n := range f.nodes[1:] {
		if err := n.Start(ctx); err != nil {
			return err
		}
	}
	return f.Assembled(ctx, f.nodes...)
}

// Close kills what still runs.
func (f *Cluster) Close() error {
	var errs []error
	for _, n := range f.nodes {
		errs = append(errs, n.Kill())
	}
	return errors.Join(errs...)
}
