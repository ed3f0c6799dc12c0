package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/document"
	envoyconfig "github.com/openclaw/clawd/internal/protocol/envoy/config"
)

func (c *cli) policyImportCommand() *cobra.Command {
	var from string
	var flags applyFlags
	var partial bool
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "import --from envoy FILE...",
		Short: "Create or replace policies from files of envoyproxy/ratelimit",
		Long: `Create or replace a policy for each limit in configuration files of
envoyproxy/ratelimit. '-' reads standard input. Each line that clawd does not
support is reported; if it changes decisions, nothing is stored without
--partial.

The command reports the policies of earlier imports that the files no longer
contain, and deletes them with --prune. This affects only the domains in the
files, so pass all files of a domain.`,
		Example: `  clawd policy import --from envoy --prune config/*.yaml
  clawd policy import --from envoy --dry-run edge.yaml > policies.yaml`,
		Args: cobra.MinimumNArgs(1),
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, paths []string) error {
			if from != "envoy" {
				return usagef("policy import needs --from envoy; for files of clawd, use policy apply")
			}
			limits, err := c.readEnvoyLimits(paths, partial)
			if err != nil {
				return usageError{err}
			}
			if len(limits.Policies) == 0 && !flags.prune {
				return usagef("the files contain no descriptor with a rate_limit; to delete the limits of their domains, pass --prune")
			}
			return c.importLimits(ctx, cl, limits, flags)
		}),
	})
	cmd.Flags().StringVar(&from, "from", "", "`format` of the files: envoy")
	cmd.Flags().BoolVar(&flags.dryRun, "dry-run", false, "print the policies in the format of apply, and change nothing")
	cmd.Flags().BoolVar(&flags.prune, "prune", false, "also delete imported policies of these domains that the files lack")
	cmd.Flags().BoolVar(&partial, "partial", false, "import even if some lines are not supported")
	return cmd
}

// importLimits stores the policies before it deletes outdated ones, so that no descriptor is without a limit in between.
func (c *cli) importLimits(ctx context.Context, cl *client.Client, limits *envoyconfig.Import, flags applyFlags) (err error) {
	var outdated []change
	if flags.prune || !flags.dryRun { // a plain dry run needs no node
		if outdated, err = outdatedPolicies(ctx, cl, limits); err != nil {
			return err
		}
	}
	if flags.dryRun {
		for _, ch := range outdated {
			fmt.Fprintln(c.stderr, "would delete", printable(ch.name))
		}
		return c.show(client.PolicyList{Policies: limits.Policies}, func(w io.Writer) error { return writePoliciesYAML(w, limits.Policies) })
	}
	stored, err := c.putPolicies(ctx, cl, limits.Policies)
	if err != nil {
		return err
	}
	if flags.prune {
		err = runChanges(ctx, outdated, func(ch *change) { c.printf("deleted  %s", printable(ch.name)) })
	} else {
		for _, ch := range outdated {
			fmt.Fprintf(c.stderr, "policy %s still applies, although the files lack it: pass --prune to delete it\n", printable(ch.name))
		}
	}
	if err != nil || c.format != formatJSON {
		return err
	}
	return c.showJSON(client.PolicyList{Policies: stored})
}

// outdatedPolicies returns the deletions of the stored policies that an import outdates.
func outdatedPolicies(ctx context.Context, cl *client.Client, limits *envoyconfig.Import) ([]change, error) {
	r := resource[client.Policy]{"policy", func(p *client.Policy) string { return p.Name }, cl.Policies.Put, cl.Policies.Delete}
	stored, err := r.byName(cl.Policies.All(ctx))
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(stored, func(_ string, p client.Policy) bool { return !limits.Outdates(&p) })
	return r.plan(stored, nil, true)
}

// readEnvoyLimits translates files, and prints the lines that the policies do not express.
func (c *cli) readEnvoyLimits(paths []string, partial bool) (*envoyconfig.Import, error) {
	files := make([]*document.File, len(paths))
	for i, path := range paths {
		content, name, err := c.readInput(path)
		if err != nil {
			return nil, err
		}
		if files[i], err = document.Parse(name, content); err != nil {
			return nil, err
		}
	}
	limits, err := envoyconfig.Translate(files...)
	if err != nil {
		return nil, err
	}
	complete := true
	for _, r := range limits.Remarks {
		fmt.Fprintln(c.stderr, r.Error.Error())
		complete = complete && r.Harmless
	}
	if !complete && !partial {
		return nil, errors.New("nothing is imported, because some lines are not supported: change them, or pass --partial")
	}
	return limits, nil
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
