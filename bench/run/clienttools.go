package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// clientTools are the paths that bench/clients/install.sh prints.
type clientTools struct{ python, node, packages, previous string }

func installClients(ctx context.Context) (clientTools, error) {
	install := exec.CommandContext(ctx, "bench/clients/install.sh")
	install.Stderr = os.Stderr
	out, err := install.Output()
	if err != nil {
		return clientTools{}, fmt.Errorf("install the SDKs: %w", err)
	}
	paths := strings.Split(string(out), "\n")
	return clientTools{paths[0], paths[1], paths[2], paths[3]}, nil
}

// environment leads the SDKs of a repository to the node.
func (n *keyedNode) environment(source string) []string {
	return []string{
		"CLAWD_ADDR=" + n.url, "OPENCLAW_API_KEY=" + n.key, "OPENCLAW_CA_FILE=" + n.authority, "NODE_EXTRA_CA_CERTS=" + n.authority,
		"PYTHONPATH=" + source + "/sdk/python/src",
	}
}
