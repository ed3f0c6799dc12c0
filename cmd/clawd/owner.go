package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/textfile"
	"github.com/openclaw/clawd/internal/service/owner"
	"github.com/openclaw/clawd/node"
)

// A node that has no API key lets only the user that runs it create the first
// one. The commands prove to be that user by a pass: a token that they make from
// the owner secret, which this user can read.

// Validity of a pass: for one request, and for a person who opens a link.
const (
	passForRequest = time.Minute
	passForLink    = 10 * time.Minute
)

// packagedDataDir is the data directory of the packages.
const packagedDataDir = "/var/lib/clawd"

// passes returns a token for each owner secret that this user can read; there are
// several if nodes run with different data directories. There are none for a node
// on another machine.
func (c *cli) passes(valid time.Duration) []string {
	u, err := url.Parse(withScheme(c.addr))
	if err != nil || !isLocalHost(u.Hostname()) {
		return nil
	}
	port, err := strconv.ParseUint(cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme]), 10, 16)
	if err != nil {
		return nil // creating a client reports it
	}
	var tokens []string
	for _, s := range owner.Secrets(textfile.Getenv("CLAWD_DATA_DIR"), node.DefaultDataDir, packagedDataDir) {
		tokens = append(tokens, s.Pass(uint16(port), time.Now().Add(valid).Unix()))
	}
	return tokens
}

func withScheme(addr string) string {
	if strings.Contains(addr, "://") {
		return addr
	}
	return "http://" + addr
}

func isLocalHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// createKey creates a key with the user's API key or, without one, as the user that runs the
// node.
func (c *cli) createKey(ctx context.Context, cl *client.Client, key client.NewAPIKey) (made client.APIKey, err error) {
	made, err = cl.Keys.Create(ctx, key)
	if !errors.Is(err, client.ErrForbidden) || apiKey() != "" {
		return made, err
	}
	for _, pass := range c.passes(passForRequest) {
		owner, clientErr := c.connect(c.addr, client.Options{APIKey: pass})
		if clientErr != nil {
			return made, clientErr
		}
		if made, err = owner.Keys.Create(ctx, key); !errors.Is(err, client.ErrForbidden) {
			return made, err
		}
	}
	return made, err
}

func (c *cli) keyLinkCommand() *cobra.Command {
	return c.nodeCommand(&cobra.Command{
		Use:   "link",
		Short: "Print a console link for creating the first API key",
		Long: `Print a link to the console of a node on this machine. For 10 minutes, or until
a key exists, whoever opens it may create the first API key. Run it as the user
that runs the node.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			pass, err := c.acceptedPass(cmd.Context())
			if err != nil {
				return err
			}
			link := strings.TrimRight(withScheme(c.addr), "/") + "/ui/#owner=" + pass
			return c.show(map[string]any{"link": link}, func(w io.Writer) error {
				_, err := io.WriteString(w, link+"\n")
				return err
			})
		},
	})
}

// acceptedPass returns a pass that the node accepts.
func (c *cli) acceptedPass(ctx context.Context) (string, error) {
	for _, pass := range c.passes(passForLink) {
		cl, err := c.connect(c.addr, client.Options{APIKey: pass})
		if err != nil {
			return "", err
		}
		// For a key without a role, the node returns "invalid" to its owner and "forbidden" to others.
		switch _, err = cl.Keys.Create(ctx, client.NewAPIKey{}); {
		case errors.Is(err, client.ErrInvalid):
			return pass, nil
		case errors.Is(err, client.ErrUnauthorized):
			return "", errors.New("the node has API keys: sign in to the console with one of them")
		case !errors.Is(err, client.ErrForbidden):
			return "", err
		}
	}
	return "", fmt.Errorf("this user cannot read the owner secret of the node at %s: run the command on the node's machine as the user "+
		"that runs the node", printable(c.addr))
}
