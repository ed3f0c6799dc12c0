package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch"
	"github.com/openclaw/clawd/internal/cli/launch/runstate"
	"github.com/openclaw/clawd/internal/format/keyfile"
	"github.com/openclaw/clawd/internal/format/textfile"
)

// runAddr is the value of --addr that selects the node of clawd run.
const runAddr = "run"

const probeTimeout = 5 * time.Second

// aboutRuns are the commands whose subject also exists under clawd run. Other commands must fail
// while their node is down: a health check must not pass, and a key must not be stored elsewhere.
var aboutRuns = []string{"agents", "budget", "explain", "peek", "price", "reset", "usage"}

// chooseSource decides between the node at the default address and the data of clawd run, unless
// the user has named an address. If there was a choice, chooseSource says what it has chosen.
func (c *cli) chooseSource(cmd *cobra.Command) {
	named := namesAddress(cmd)
	isPersonal := slices.Contains([]string{"budget list", "key rotate"}, strings.Join(commandWords(cmd), " "))
	if !named && isPersonal && c.chooseGateway(cmd.Context()) {
		return
	}
	if named || !slices.Contains(aboutRuns, commandWords(cmd)[0]) || !hasRuns() {
		return
	}
	if isNode(cmd.Context(), c.addr) {
		fmt.Fprintf(c.stderr, "clawd: using the node at %s; for the agents of clawd run, add --addr run\n", c.addr)
		return
	}
	fmt.Fprintf(c.stderr, "clawd: no node runs at %s: using the data of clawd run\n", c.addr)
	c.addr = runAddr
}

// listedAddresses returns the nodes of CLAWD_ADDR. It can have several, because the clients read it, too.
func listedAddresses() []string {
	addr := textfile.Getenv(client.AddrVariable)
	if !strings.Contains(addr, ",") {
		return []string{addr}
	}
	cl, err := client.New(addr, client.Options{})
	if err != nil {
		return []string{addr} // The command reports the error when it connects.
	}
	return cl.Addresses()
}

// firstAddress returns the node of CLAWD_ADDR that a command calls, or "".
func firstAddress() string { return listedAddresses()[0] }

// useListedAddresses handles the commands for which the first of several nodes in CLAWD_ADDR will not do.
func (c *cli) useListedAddresses(cmd *cobra.Command) error {
	if cmd.Flags().Changed("addr") || len(listedAddresses()) == 1 {
		return nil
	}
	switch cmd.CommandPath() {
	case "clawd sidecar":
		c.addr = textfile.Getenv(client.AddrVariable)
	case "clawd members leave":
		return usagef("%s lists several nodes: name the node that leaves with --addr", client.AddrVariable)
	}
	return nil
}

// namesAddress reports whether the user has chosen the node to call.
func namesAddress(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("addr") || textfile.Getenv("CLAWD_ADDR") != ""
}

// loadedGateway returns the gateway of the key file that the shell has loaded, or "". Inside a run,
// the same variables belong to the run's proxy.
func loadedGateway() (addr, key string) {
	if launch.InsideRun() {
		return "", ""
	}
	return keyfile.Loaded(textfile.Getenv)
}

// chooseGateway selects the gateway of a loaded key file, unless the user has another key, or the
// node at the default address needs none.
func (c *cli) chooseGateway(ctx context.Context) bool {
	gateway, key := loadedGateway()
	if other, err := c.key(); gateway == "" || other != "" || err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var withoutKey wire.Identity
	probe(ctx, c.addr+"/v1/whoami", &withoutKey)
	if len(withoutKey.Rights) > 0 {
		return false
	}
	if hasRuns() {
		fmt.Fprintf(c.stderr, "clawd: using the gateway at %s; for the agents of clawd run, add --addr run\n", gateway)
	}
	c.addr = gateway
	c.memberKey = key
	return true
}

// memberOf returns the member whose key a client has, or "" for any other key.
func memberOf(ctx context.Context, cl *client.Client) (string, error) {
	who, err := cl.Keys.WhoAmI(ctx)
	if strings.ContainsAny(string(who.Agents), "*?\n") {
		return "", err
	}
	return string(who.Agents), err
}

// hasRuns reports whether the user has data of clawd run.
func hasRuns() bool {
	dir, err := runstate.Dir()
	if err == nil {
		_, err = os.Stat(dir)
	}
	return err == nil || launch.InsideRun()
}

// isNode tells a node from another program, without sending a key. A server that does not answer
// in time may be a busy node, and counts as one.
func isNode(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var health client.HealthInfo
	probe(ctx, url+"/livez?verbose", &health)
	if len(health.Checks) > 0 && health.Checks[0].Name == "process" {
		return true
	}
	var problem struct { // A proxy may pass on only the routes of the API.
		Type      string `json:"type"`
		RequestID string `json:"request_id"`
	}
	probe(ctx, url+"/v1/", &problem)
	return problem.Type != "" && problem.RequestID != "" || ctx.Err() != nil
}

// probe reads a JSON document with any status, and follows no redirect. A failure leaves the
// document empty.
func probe(ctx context.Context, url string, document any) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return
	}
	defer resp.Body.Close()
	_ = json.NewDecoder(io.LimitReader(resp.Body, 4096)).Decode(document)
}

// withRunState calls verb with a client of the node of clawd run. Inside a run, the client can only read. That prevents mistakes,
// but a program can remove the variables of its run.
func withRunState(ctx context.Context, verb func(*client.Client) error) error {
	if launch.InsideRun() {
		cl, err := launch.OuterClient()
		if err != nil {
			return err
		}
		return verb(cl)
	}
	return withOwnState(ctx, func(state *runstate.State) error { return verb(state.Client) })
}

// withOwnState calls verb while the node of clawd run is open.
func withOwnState(ctx context.Context, verb func(*runstate.State) error) error {
	dir, dirErr := runstate.Dir()
	command, err := runNodeCommand()
	if err := errors.Join(dirErr, err); err != nil {
		return err
	}
	state, err := runstate.Open(ctx, dir, command)
	if err != nil {
		return err
	}
	return errors.Join(verb(state), state.Close(ctx))
}
