package main

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/node"
)

// banner tells the person who has started a node in a terminal what to do next.
func banner(o node.Options, n *node.Node) string {
	var b strings.Builder
	row := func(label, value string) { fmt.Fprintf(&b, "  %-8s %s\n", label, value) }
	url := scheme(o) + localAddr(n.HTTPAddr())
	fmt.Fprintf(&b, "\nThe node %s is running. Ctrl-C stops it.\n\n", printable(n.Name()))
	if !o.NoConsole {
		row("Console", url+"/ui/")
	}
	row("API", url)
	if sidecar := n.Gateways().Sidecar.Addr; sidecar != "" {
		row("Proxy", scheme(o)+localAddr(sidecar))
	}
	if !o.Edge.Enabled {
		row("Data", printable(o.DataDir))
	}
	try := "curl -X POST " + url + "/v1/agents/demo/consume"
	if o.AdminKeyFile != "" || o.TLS.Cert != "" { // Unlike curl, the command finds the user's API key and certificates.
		try = "clawd consume demo --addr " + url
	}
	fmt.Fprintf(&b, "\nIn another terminal, ask for a token:\n\n  %s\n\n", try)
	return b.String()
}
