package launch

import (
	"crypto/tls"
	_ "embed" // for preloadScript
	"encoding/json"
	"errors"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/clawd/internal/task"
)

//go:embed preload.cjs
var preloadScript []byte

// writePreload writes the script for Node.js and its settings. port is where the script sends the connections to providers.
func (w *wiring) writePreload(port int, authority []byte) error {
	path := filepath.Join(w.scratch, "preload.cjs")
	w.preloadOption = `--require "` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(path) + `"`
	var patterns []string
	for _, s := range w.sites {
		patterns = append(patterns, s.expression())
	}
	ownProxies := environment{}
	for _, name := range []string{"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy"} {
		ownProxies[name] = w.own[name]
	}
	settings, err := json.Marshal(map[string]any{
		"port": port, "password": w.password, "sites": "^(" + strings.Join(patterns, "|") + ")$", "option": w.preloadOption,
		"ownProxies": ownProxies, "variables": slices.Sorted(maps.Keys(w.connection())),
		"proxy": w.proxyAddr, "authority": string(authority),
	})
	return errors.Join(err, os.WriteFile(filepath.Join(w.scratch, "preload.json"), settings, 0o600),
		os.WriteFile(path, preloadScript, 0o600), os.Chmod(path, 0o644))
}

// acceptRedirected intercepts the connections that the script redirects, until the listener is closed.
func (p *httpsProxy) acceptRedirected(l net.Listener) {
	var handshakes sync.WaitGroup
	defer handshakes.Wait()
	for {
		client, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // The process may lack descriptors for a moment.
			task.Sleep(p.closing, survivorPause)
			continue
		}
		handshakes.Go(func() { p.decrypt(client, p.readRedirection) })
	}
}

// readRedirection returns the destination that the script has put into the name of a protocol.
func (p *httpsProxy) readRedirection(hello *tls.ClientHelloInfo) (destination, error) {
	var words []string
	for _, protocol := range hello.SupportedProtos {
		words = strings.Split(protocol, " ") // The last one counts.
	}
	if len(words) != 4 || !isSecret(words[1], p.front.wiring.password) {
		return destination{}, errors.New("this port serves only the program of clawd run")
	}
	colon := strings.LastIndexByte(words[3], ':')
	d := p.destinationOf(words[3][:max(colon, 0)], words[3][colon+1:], words[2])
	if len(d.sites) == 0 {
		return destination{}, errors.New("the host is no provider")
	}
	return d, nil
}
