package proxy

import (
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// acceptRedirected intercepts the connections that the script redirects, until the listener is closed.
func (p *Proxy) acceptRedirected(l net.Listener) {
	var handshakes sync.WaitGroup
	defer handshakes.Wait()
	for {
		client, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // The process may lack descriptors for a moment.
			task.Sleep(p.closing, time.Second/2)
			continue
		}
		handshakes.Go(func() { p.decrypt(client, p.readRedirection) })
	}
}

// readRedirection returns the destination that the script has put into the name of a protocol.
func (p *Proxy) readRedirection(hello *tls.ClientHelloInfo) (Destination, error) {
	var words []string
	for _, protocol := range hello.SupportedProtos {
		words = strings.Split(protocol, " ") // The last one counts.
	}
	if len(words) != 4 || !p.wiring.IsPassword(words[1]) {
		return Destination{}, errors.New("this port serves only the program of clawd run")
	}
	colon := strings.LastIndexByte(words[3], ':')
	d := p.destinationOf(words[3][:max(colon, 0)], words[3][colon+1:], words[2])
	if len(d.Sites) == 0 {
		return Destination{}, errors.New("the host is no provider")
	}
	return d, nil
}
