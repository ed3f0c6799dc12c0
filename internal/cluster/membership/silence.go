package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/openclaw/clawd/internal/net/network"
)

// answerTimeout is how long an address may take to accept or refuse a connection, and to react to a byte.
const answerTimeout = 3 * time.Second

// ConfirmAlone returns nil if the sources name no node that this one may have missed: each address refuses connections, does not
// exist, or was just asked to join. The caller then looks at the members again. The error names what is silent.
func (s *Search) ConfirmAlone(ctx context.Context) error {
	var addrs []string
	for _, source := range s.Sources {
		found, err := s.lookup(ctx, source)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the other nodes cannot be looked up: %w", err)
		}
		addrs = append(addrs, found...)
	}
	reactions := make([]reaction, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() { reactions[i] = probe(ctx, s.Network, addr) })
	}
	wg.Wait()
	if i := slices.Index(reactions, silent); i >= 0 {
		return fmt.Errorf("%s does not answer", addrs[i])
	}
	for i, addr := range addrs {
		if reactions[i] == answered {
			_, _ = s.Members.Join([]string{addr}) // an error means that the address belongs to no node of this cluster
		}
	}
	return ctx.Err()
}

// reaction is what an address does when a node connects to it.
type reaction uint8

const (
	// silent addresses may have a node behind a firewall, or one that is suspended.
	silent reaction = iota
	// absent addresses refuse the connection, or have a name that does not exist.
	absent
	answered
)

// probe sends a byte that is no valid message. Gossip closes the connection then, while the kernel of a suspended node accepts it and
// keeps it open.
func probe(ctx context.Context, network network.Network, addr string) reaction {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	conn, err := network.Dial(ctx, addr)
	if name, ok := errors.AsType[*net.DNSError](err); ok && name.IsNotFound || errors.Is(err, syscall.ECONNREFUSED) {
		return absent
	}
	if err != nil {
		return silent
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	message := []byte{0}
	if _, err = conn.Write(message); err == nil {
		_, err = conn.Read(message)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return silent
	}
	return answered
}
