package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/textfile"
)

func (c *cli) keyCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:   "key",
		Short: "Create, list, rotate and revoke API keys",
		Long: `Create, list, rotate and revoke API keys.

Without any key, a node only accepts calls from its own machine. Only the user
that runs the node can create the first key, on the node's machine, and its role
must be admin. From then on, every call needs a key in CLAWD_API_KEY. A node
that is started with --admin-key-file needs a key from the start.

Roles: admin, operator (the cluster and its own tenant), tenant-admin
(everything in a tenant), consumer (consumes and refunds tokens, and uses the
store), agent (spends and reads its own state), read-only, metrics.`,
	}, c.keyCreateCommand(), c.keyLinkCommand(), c.keyNewCommand(), c.keyHashCommand(), c.keyListCommand(), c.keyRotateCommand(),
		c.keyRevokeCommand())
}

func (c *cli) keyCreateCommand() *cobra.Command {
	var key client.NewAPIKey
	var expires time.Duration
	var agents, budgets, models []string
	var cmd *cobra.Command
	cmd = c.nodeCommand(&cobra.Command{
		Use:   "create",
		Short: "Create a key; it is shown only once",
		Long: `Create a key; it is shown only once.

--agents and --kv-prefix give the key a scope: it then reaches only these agents
and these keys of the store. Give an AI agent a key of role agent, which needs
--agents. Such a key cannot refund, send its own limit, or end a call of the
sidecar.

--budget also stores a strict budget, which all agents of the key share, in the
policy that has the name of --agents. Its form is [UNIT=]AMOUNT/PERIOD[@ZONE].
UNIT is money (default), tokens or requests; PERIOD is hour, day, week or month.
--models stores a list of allowed models in the same policy. While the key lives,
a change of policies that would free it from its budget fails.`,
		Example: `  clawd key create --role admin
  clawd key create --role consumer --tenant acme --expires 720h
  clawd key create --role agent --agents 'bot*' --kv-prefix bot/ --budget 5/day`,
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			switch {
			case key.Role == "":
				return usagef("--role is missing: admin, operator, tenant-admin, consumer, agent, read-only or metrics")
			case key.Role == "agent" && len(agents) == 0:
				return usagef("--agents is missing: a key of role agent must name its agents, such as --agents 'bot*'")
			case slices.Contains(agents, "") || cmd.Flags().Changed("kv-prefix") && key.KVPrefix == "":
				return usagef("--agents or --kv-prefix is empty: give a value, or omit the flag")
			case cmd.Flags().Changed("models") && len(models) == 0:
				return usagef("--models is empty: give patterns such as 'openai/*', or omit the flag")
			case expires < 0 || expires > 0 && expires < time.Second:
				return usagef("--expires %v: want at least 1s", expires)
			}
			key.ExpiresInSeconds = int64(expires / time.Second)
			key.Agents, key.Budget = client.PatternsOf(agents...), strings.Join(budgets, ",")
			key.Models = client.PatternsOf(models...)
			made, err := c.createKey(ctx, cl, key)
			if err != nil {
				return err
			}
			return c.showSecret(made)
		}),
	})
	f := cmd.Flags()
	f.StringVar(&key.Role, "role", "", "role of the key (required)")
	f.StringVar(&key.Tenant, "tenant", "", "tenant of the key (default: the tenant of the key that you use)")
	f.StringVar(&key.Name, "name", "", "purpose of the key, shown in listings")
	f.StringArrayVar(&agents, "agents", nil, "name or `glob` of the agents that the key reaches; can be repeated")
	f.StringVar(&key.KVPrefix, "kv-prefix", "", "`prefix` of the keys of the store that the key reaches")
	f.StringArrayVar(&budgets, "budget", nil, "`budget` of the agents, such as 5/day or tokens=2000000/month; can be repeated")
	f.StringSliceVar(&models, "models", nil, "the only `models` that the agents may call, such as 'anthropic/*,openai/gpt-5*'")
	f.DurationVar(&expires, "expires", 0, "time until the key expires, such as 720h (default: never)")
	return cmd
}

// showSecret prints a new key, which no node can show again.
func (c *cli) showSecret(k client.APIKey) error {
	return c.show(k, func(w io.Writer) error {
		if err := c.showTable(apiKeyTable([]client.APIKey{k})); err != nil {
			return err
		}
		note := "It is not shown again. Use it as CLAWD_API_KEY.\n"
		if k.Policy != "" {
			note += fmt.Sprintf("Its budget is in the policy %q.\n", k.Policy)
		}
		_, err := io.WriteString(w, "\n"+k.Key+"\n\n"+note)
		return err
	})
}

func (c *cli) keyNewCommand() *cobra.Command {
	var out string
	cmd := c.withOutput(&cobra.Command{
		Use:   "new",
		Short: "Generate a key for --admin-key-file, without a node",
		Long: `Generate a key for the --admin-key-file of a cluster that has not been started
yet. A node accepts the key only if it is started with that file.`,
		Example: `  clawd key new --out admin.key
  clawd key hash admin.key > admin.hash
  clawd serve --admin-key-file admin.hash`,
		RunE: func(*cobra.Command, []string) error {
			secret, err := access.NewSecret(rand.Reader)
			if err != nil {
				return err
			}
			if out == "" {
				return c.showResult(map[string]any{"id": secret.ID(), "key": secret.Reveal()}, "%s", secret.Reveal())
			}
			if err := writeSecretFile(out, secret.Reveal()); err != nil {
				return err
			}
			return c.showResult(map[string]any{"id": secret.ID(), "file": out}, "%s  in %s", secret.Prefix(), out)
		},
	})
	cmd.Flags().StringVar(&out, "out", "", "file for the key, which only you can read (default: print the key)")
	return cmd
}

func (c *cli) keyHashCommand() *cobra.Command {
	return c.withOutput(&cobra.Command{
		Use:   "hash FILE",
		Short: "Print the hash of a key for --admin-key-file",
		Long: `Print the hash of the API key in a file. A node with the hash in its
--admin-key-file accepts the key, but the hash itself does not grant access.`,
		Example: `  clawd key hash admin.key > admin.hash`,
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			text, err := textfile.ReadValue(args[0])
			if err != nil {
				return err
			}
			f, err := access.ParseFingerprint(text)
			if err != nil {
				return fmt.Errorf("%s %w", args[0], err)
			}
			return c.showResult(map[string]any{"hash": f.String()}, "%s", f)
		},
	})
}

// writeSecretFile writes a line to a new file that only its owner can read.
func writeSecretFile(path, secret string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return plainPath(err)
	}
	_, err = f.WriteString(secret + "\n")
	return errors.Join(err, f.Sync(), f.Close())
}

func (c *cli) keyListCommand() *cobra.Command {
	var after string
	var limit int
	cmd := c.nodeCommand(&cobra.Command{
		Use:   "list",
		Short: "List keys, including those that ended within 30 days",
		RunE: c.withClient(func(ctx context.Context, cl *client.Client, _ []string) error {
			l, err := cl.Keys.List(ctx, after, limit)
			if err != nil {
				return err
			}
			return c.showPage(l, apiKeyTable(l.Keys), l.Next)
		}),
	})
	cmd.Flags().StringVar(&after, "after", "", "list only keys after this ID, to continue a listing")
	cmd.Flags().IntVar(&limit, "limit", 100, "maximum number of keys")
	return cmd
}

var apiKeyColours = map[string]colour{client.KeyLive: green, client.KeyExpired: faint, client.KeyRevoked: red}

func apiKeyTable(keys []client.APIKey) *table {
	columns := []string{"id", "role", "tenant", "state", "created", "ends", "name"}
	scoped := slices.ContainsFunc(keys, func(k client.APIKey) bool { return k.Agents != "" || k.KVPrefix != "" })
	if scoped {
		columns = append(columns, "agents", "store")
	}
	t := newTable(columns...)
	for _, k := range keys {
		ends := "-"
		if k.ExpiresAt != nil {
			ends = *k.ExpiresAt
		}
		agents, store := "*", "*"
		if k.Agents != "" || k.KVPrefix != "" {
			agents, store = cmp.Or(strings.Join(k.Agents.List(), " "), "-"), cmp.Or(k.KVPrefix, "-")
		}
		role := k.Role
		if k.Lead {
			role = "lead"
		}
		row := []cell{
			text(k.ID), text(role), text(k.Tenant), tinted(k.State, apiKeyColours[k.State]),
			text(k.CreatedAt), text(ends), text(cmp.Or(k.Name, "-")), text(agents), text(store),
		}
		t.add(row[:len(columns)]...)
	}
	return t
}

func (c *cli) keyRevokeCommand() *cobra.Command {
	return c.actionCommand(action{
		use: "revoke ID|KEY", short: "Revoke a key permanently, on all nodes within a second", member: "id", done: "revoked",
		do: func(cl *client.Client) func(context.Context, string) error {
			return func(ctx context.Context, id string) error { return withMemberAdvice(cl.Keys.Revoke(ctx, id)) }
		},
	})
}

// withMemberAdvice helps somebody who has given the name of a person in place of a key.
func withMemberAdvice(err error) error {
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Problem.Field == "id" {
		return withHint(err, "to replace the keys of a person, run clawd team key NAME --replace")
	}
	return err
}
