package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
)

func (c *cli) teamAddCommand() *cobra.Command {
	var limits limitFlags
	var noKey bool
	var files keyFiles
	cmd := c.changeCommand(&cobra.Command{
		Use:   "add TEAM MEMBER...",
		Short: "Add members to a team, and give each a key",
		Long: `Add people or agents to a team. Each gets an API key, which is shown only once, in
the form of the variables that model clients read. The command prints the key of
one member. With --key-dir, it writes each key to a file MEMBER.env instead, which
only you can read. --budget and --models apply to each member separately. A name
such as 'ci-*' adds all agents that it matches.`,
		Example: `  clawd team add research ada --budget 250/month
  clawd team add research bob grace --key-dir keys`,
		Args: cobra.MinimumNArgs(2),
	}, func(ctx context.Context, t teamChange, args []string) error {
		s, err := limits.settings()
		if err != nil {
			return err
		}
		a := addition{teamChange: t, team: args[0], settings: ofMember(s), files: files}
		a.settings.NewKey = !noKey
		switch names := args[1:]; {
		case files.dir == "" && len(names) == 1:
			return a.addOne(ctx, names[0])
		case files.dir == "" && !noKey:
			return usagef("each of several members gets a key of its own: add --key-dir DIRECTORY, or --no-key")
		default:
			return a.addSeveral(ctx, names)
		}
	})
	limits.register(cmd)
	cmd.Flags().BoolVar(&noKey, "no-key", false, "create no API key")
	files.register(cmd)
	cmd.MarkFlagsMutuallyExclusive("no-key", "key-dir")
	return cmd
}

// addition is one run of clawd team add.
type addition struct {
	teamChange
	team     string
	settings client.MemberSettings
	files    keyFiles
}

func (a *addition) send(ctx context.Context, name string, dryRun bool) (client.Changed, error) {
	done, err := a.client.Teams.PutMember(ctx, a.team, name, a.settings, client.TeamOptions{IfAbsent: true, DryRun: dryRun})
	if errors.Is(err, client.ErrPrecondition) {
		return done, withHint(fmt.Errorf("%q is a member already", name), "use clawd team move, clawd team set or clawd team key")
	}
	return done, err
}

// addOne adds a member, and prints its key.
func (a *addition) addOne(ctx context.Context, name string) error {
	done, err := a.makeChange(a.flags, func(dryRun bool) (client.Changed, error) { return a.send(ctx, name, dryRun) })
	if err != nil {
		return err
	}
	if done.Key == nil {
		return a.showChanged(done, a.flags, "added  %s", printable(name))
	}
	return a.showMemberKey(done, &a.files)
}

// addSeveral adds members, and writes their keys to files. It checks all members before it adds the first.
func (a *addition) addSeveral(ctx context.Context, names []string) error {
	effects, err := a.checkAll(ctx, names)
	if err != nil {
		return err
	}
	if err := a.confirmEffects(effects, a.flags, nil); err != nil {
		return err
	}
	if a.flags.dryRun {
		return a.showDryRun(effects)
	}
	if err := a.files.prepare(); err != nil {
		return err
	}
	var added []filedKey
	for _, name := range names {
		done, err := a.send(ctx, name, false)
		if err != nil {
			return fmt.Errorf("%w (%d of %d members are added)", err, len(added), len(names))
		}
		saved, err := a.files.save(a.client, &done)
		if err != nil {
			return err
		}
		member, line := filedKey{Name: name}, "added  "+printable(name)
		if len(saved) > 0 {
			member = saved[0]
			line += "  key in " + printable(member.KeyFile)
		}
		added = append(added, member)
		a.printf("%s", line)
	}
	return a.show(map[string]any{"members": added, "effects": effects}, func(io.Writer) error { return nil })
}

// checkAll returns the effects of adding some members, or the reason why one of them cannot be added.
func (a *addition) checkAll(ctx context.Context, names []string) ([]client.Effect, error) {
	effects := []client.Effect{}
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			return nil, usagef("%q is given twice", name)
		}
		if err := a.files.check(name); err != nil {
			return nil, err
		}
		found, err := a.send(ctx, name, true)
		if err != nil {
			return nil, err
		}
		effects = append(effects, found.Effects...)
	}
	return effects, nil
}

func (c *cli) teamKeyCommand() *cobra.Command {
	var lead bool
	var files keyFiles
	cmd := c.changeCommand(&cobra.Command{
		Use:   "key MEMBER...",
		Short: "Give members another API key, or replace a leaked one",
		Long: `Give each member a new API key. With --replace, their other keys end at once, and
their budgets keep what was spent. The command prints the key of one member.
With --key-dir, it writes each key to a file MEMBER.env instead.`,
		Example: `  clawd team key ada --replace
  clawd team key bob grace --key-dir keys`,
		Args: cobra.MinimumNArgs(1),
	}, func(ctx context.Context, t teamChange, names []string) error {
		r := lineupChange{teamChange: t, files: files, lineup: client.Lineup{Members: membersNamed(names, ""), Keys: wire.KeysForAll}}
		if files.replace {
			r.lineup.Keys = wire.KeysReplace
		}
		if files.dir != "" {
			return r.run(ctx)
		}
		if len(names) > 1 {
			return usagef("each of several members gets a key of its own: add --key-dir DIRECTORY")
		}
		done, err := r.newKey(ctx, names[0], lead)
		switch {
		case err != nil:
			return err
		case t.flags.dryRun:
			return c.showDryRun(done.Effects)
		case len(done.NewKeys()) == 0: // an effect has said why
			return silentError{exitError}
		}
		return t.showMemberKey(done, &files)
	})
	files.register(cmd)
	cmd.Flags().BoolVar(&files.replace, "replace", false, "revoke the other keys of the members, and overwrite their files")
	cmd.Flags().BoolVar(&lead, "lead", false, "create the key with which the member manages the budgets and keys of the team")
	cmd.MarkFlagsMutuallyExclusive("lead", "replace")
	cmd.MarkFlagsMutuallyExclusive("lead", "key-dir")
	return cmd
}

// newKey gives one member a key. Unless that replaces the others, it works with nodes that know no lineups.
func (r *lineupChange) newKey(ctx context.Context, member string, lead bool) (client.Changed, error) {
	if r.files.replace {
		return r.makeChange(r.flags, func(dryRun bool) (client.Changed, error) { return r.send(ctx, dryRun) })
	}
	team, err := r.teamOf(ctx, member)
	if err != nil {
		return client.Changed{}, err
	}
	return r.putMember(ctx, team, member, client.MemberSettings{NewKey: true, Lead: lead}, client.TeamOptions{IfPresent: true})
}
