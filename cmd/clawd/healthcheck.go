package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

func (c *cli) healthcheckCommand() *cobra.Command {
	var live bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "healthcheck",
		Short: "Check whether a node is ready (or alive): exit code 0 or 1",
		Long: `Check whether a node is ready: exit with 0, or print the reason and exit with 1.
For health checks of containers: HEALTHCHECK CMD ["clawd", "healthcheck"].

Without --addr and CLAWD_ADDR, the command takes the port and TLS from the
settings of the node on this machine: the environment, the file of CLAWD_CONFIG
and, in a container, the flags of 'clawd serve'. It then needs no certificate.`,
		RunE: func(cmd *cobra.Command, args []string) error { return c.healthcheck(cmd, args, live) },
	})
	cmd.Flags().BoolVar(&live, "live", false, "check only that the process responds, not that it is ready for traffic")
	return cmd
}

func (c *cli) healthcheck(cmd *cobra.Command, args []string, live bool) error {
	local, settingsErr := localSettings()
	if !namesAddress(cmd) {
		c.addr = local.settings.localURL()
		c.tls.callsOwnNode = true
	}
	// A node that requires client certificates answers other callers with a status code alone.
	getsNoDetails := local.settings.tlsCA != "" && c.tls.cert == ""
	err := c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
		switch {
		case live:
			return c.showProbe(cl.Health.Live(ctx), "alive")
		case getsNoDetails:
			return c.showProbe(cl.Health.Ready(ctx), "ready")
		}
		return c.checkReady(ctx, cl)
	})(cmd, args)
	if err != nil && settingsErr != nil && c.tls.callsOwnNode {
		fmt.Fprintf(c.stderr, "warning: %s may be the wrong address, because the settings have an error: %s\n", c.addr, harmless(settingsErr.Error()))
	}
	return err
}

// showProbe reports the result of a probe that has only a status code.
func (c *cli) showProbe(err error, state string) error {
	if err != nil {
		return err
	}
	return c.showResult(client.HealthInfo{Status: client.HealthOK}, "%s", state)
}

func (c *cli) checkReady(ctx context.Context, cl *client.Client) error {
	health, err := cl.Health.Check(ctx)
	if err != nil {
		return err
	}
	if health.Status != client.HealthFailed {
		return c.showResult(health, "ready")
	}
	if c.format == formatJSON {
		if err := c.showJSON(health); err != nil {
			return err
		}
		return silentError{exitError}
	}
	return errors.New("not ready: " + reasons(health))
}

// reasons lists the failed checks of a node.
func reasons(h client.HealthInfo) string {
	var failed []string
	for _, check := range h.Checks {
		if check.Status == client.HealthFailed {
			failed = append(failed, strings.TrimSuffix(check.Name+": "+check.Detail, ": "))
		}
	}
	return cmp.Or(strings.Join(failed, ", "), "the node reported no reason")
}
