package cluster

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/openclaw/clawd/test/process"
)

// Serve describes one `clawd serve`. Tests that need their own environment or client use it
// without a Cluster.
type Serve struct {
	Name               string
	HTTP, Peer, Gossip string // addresses
}

// OnLoopback returns a node with free addresses.
func OnLoopback(name string) (s Serve, err error) {
	s.Name = name
	for _, addr := range []*string{&s.HTTP, &s.Peer, &s.Gossip} {
		if *addr, err = process.FreeAddr(); err != nil {
			return s, err
		}
	}
	return s, nil
}

// Argv returns the command line. program ends with the binary, and may begin with a wrapper.
func (s Serve) Argv(program []string, dataDir string, flags ...string) []string {
	return slices.Concat(program, []string{
		"serve", "--name", s.Name, "--data-dir", dataDir, "--http-addr", s.HTTP, "--peer-addr", s.Peer, "--gossip-addr", s.Gossip,
	}, flags)
}

// StartIn starts the node until the end of a test, whose failure prints the log. c.Argv is the
// program, and the data and the log go into c.Dir.
func (s Serve) StartIn(tb testing.TB, c process.Command, flags ...string) *process.Process {
	tb.Helper()
	c.Argv = s.Argv(c.Argv, s.Name, flags...)
	c.Log = filepath.Join(c.Dir, s.Name+".log")
	p, err := process.Start(c)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := p.Kill(); err != nil {
			tb.Error(err)
		}
		if tb.Failed() {
			tb.Logf("%s said:\n%s", s.Name, p.Log())
		}
	})
	return p
}
