package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	envoyconfig "github.com/openclaw/clawd/api/envoy/config"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/document"
)

func (c *cli) policyImportCommand() *cobra.Command {
	var from string
	var dryRun, partial bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "import --from envoy FILE...",
		Short: "Create or replace policies from files of envoyproxy/ratelimit",
		Long: `Create or replace a policy for each limit in configuration files of
envoyproxy/ratelimit. '-' reads standard input. Each line that clawd does not
support is reported; if it changes decisions, nothing is stored without
--partial. Policies of earlier imports stay.`,
		Example: `  clawd policy import --from envoy config/*.yaml
  clawd policy import --from envoy --dry-run edge.yaml > policies.yaml`,
		Args: cobra.MinimumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, paths []string) error {
			if from != "envoy" {
				return usagef("policy import needs --from envoy; for files of clawd, use policy apply")
			}
			policies, err := c.readEnvoyLimits(paths, partial)
			if err != nil {
				return usageError{err}
			}
			if dryRun {
				return c.show(client.PolicyList{Policies: policies}, func(w io.Writer) error { return writePoliciesYAML(w, policies) })
			}
			stored, err := c.putPolicies(ctx, cl, policies)
			if err != nil || c.format != formatJSON {
				return err
			}
			return c.showJSON(client.PolicyList{Policies: stored})
		}),
	})
	cmd.Flags().StringVar(&from, "from", "", "`format` of the files: envoy")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the policies in the format of apply, and store nothing")
	cmd.Flags().BoolVar(&partial, "partial", false, "import even if some lines are not supported")
	return cmd
}

// readEnvoyLimits translates files, and prints the lines that the policies do not express.
func (c *cli) readEnvoyLimits(paths []string, partial bool) ([]client.Policy, error) {
	files := make([]*document.File, len(paths))
	for i, path := range paths {
		content, name, err := c.readInput(path, maxPolicyFile)
		if err != nil {
			return nil, err
		}
		if files[i], err = document.Parse(name, content); err != nil {
			return nil, err
		}
	}
	policies, remarks, err := envoyconfig.Translate(files...)
	if err != nil {
		return nil, err
	}
	complete := true
	for _, r := range remarks {
		fmt.Fprintln(c.stderr, r.Error.Error())
		complete = complete && r.Harmless
	}
	switch {
	case !complete && !partial:
		return nil, errors.New("nothing is imported, because some lines are not supported: change them, or pass --partial")
	case len(policies) == 0:
		return nil, errors.New("the files contain no descriptor with a rate_limit")
	}
	return policies, nil
}

func writePoliciesYAML(w io.Writer, policies []client.Policy) error {
	for _, p := range policies {
		fmt.Fprintln(w, "---")
		if err := writePolicyYAML(w, p); err != nil {
			return err
		}
	}
	return nil
}
