package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
)

func (c *cli) teamCommand() *cobra.Command {
	return c.group(&cobra.Command{
		Use:     "team",
		Aliases: []string{"teams"},
		Short:   "Give teams and their members budgets and keys",
		Long: `Manage teams with their members, keys and budgets.

The members of a team share its budget, and each may also have a budget of its
own. Usage stays with the team that its member had when the usage occurred. A
team and a member are policies, so 'clawd policy' shows them, too.`,
		Example: `  clawd team create research --budget 1500/month --models 'anthropic/*,openai/gpt-5*'
  clawd team add research ada --budget 250/month
  clawd team show research
  clawd usage --team research --group-by provider -o csv`,
	}, c.teamCreateCommand(), c.teamListCommand(), c.teamShowCommand(), c.teamSetCommand(), c.teamRenameCommand(), c.teamDeleteCommand(),
		c.teamImportCommand(), c.teamAddCommand(), c.teamKeyCommand(), c.teamMoveCommand(), c.teamSuspendCommand(), c.teamRemoveCommand())
}

// limitFlags are the flags for the limits of a team or a member.
type limitFlags struct {
	cmd         *cobra.Command
	budgets     []string
	models      []string
	ignoreUsage bool
}

func (l *limitFlags) register(cmd *cobra.Command) {
	l.cmd = cmd
	f := cmd.Flags()
	f.StringArrayVar(&l.budgets, "budget", nil,
		"`budget`, such as 1500/month, 50/day@Europe/Berlin or tokens=2000000/month, or none; can be repeated")
	f.StringSliceVar(&l.models, "models", nil, "the only `models` that may be called, such as 'anthropic/*,openai/gpt-5*', or all")
	f.BoolVar(&l.ignoreUsage, "ignore-usage", false, "let a new budget begin at zero, and not with what was billed in its period")
}

// settings returns the flags that are given. An empty value is a mistake, such as an unset variable in a script.
func (l *limitFlags) settings() (s client.TeamSettings, err error) {
	s.IgnoreUsage = l.ignoreUsage
	if l.cmd.Flags().Changed("budget") {
		switch text := strings.Join(l.budgets, ","); text {
		case "":
			return s, usagef("--budget is empty: give a budget such as 1500/month, or none")
		case "none":
			s.Budget = new("")
		default:
			s.Budget = &text
		}
	}
	if !l.cmd.Flags().Changed("models") {
		return s, nil
	}
	models := []string{}
	for _, m := range l.models {
		models = append(models, strings.TrimSpace(m))
	}
	if len(models) == 0 {
		return s, usagef("--models is empty: give patterns such as 'openai/*', or all")
	}
	if len(models) == 1 && models[0] == "all" {
		models = models[:0]
	}
	s.Models = &models
	return s, nil
}

func ofMember(s client.TeamSettings) client.MemberSettings {
	return client.MemberSettings{Budget: s.Budget, Models: s.Models, IgnoreUsage: s.IgnoreUsage}
}

// teamChange is one run of a command that changes a team or a member.
type teamChange struct {
	*cli
	client *client.Client
	flags  changeFlags
}

// changeCommand completes a command that changes a team or a member.
func (c *cli) changeCommand(cmd *cobra.Command, run func(ctx context.Context, t teamChange, args []string) error) *cobra.Command {
	var flags changeFlags
	flags.register(cmd.Flags())
	cmd.RunE = c.withClient(func(ctx context.Context, cl *client.Client, args []string) error {
		return run(ctx, teamChange{c, cl, flags}, args)
	})
	return c.nodeCommand(cmd)
}

// putTeam changes a team, and prints the verb with its name.
func (t teamChange) putTeam(ctx context.Context, verb, team string, s client.TeamSettings, o client.TeamOptions) error {
	done, err := t.makeChange(t.flags, func(dryRun bool) (client.Changed, error) {
		o.DryRun = dryRun
		return t.client.Teams.Put(ctx, team, s, o)
	})
	if err != nil {
		return err
	}
	return t.showChanged(done, t.flags, "%s  %s", verb, printable(team))
}

func (t teamChange) putMember(ctx context.Context, team, member string, s client.MemberSettings, o client.TeamOptions) (client.Changed, error) {
	return t.makeChange(t.flags, func(dryRun bool) (client.Changed, error) {
		o.DryRun = dryRun
		return t.client.Teams.PutMember(ctx, team, member, s, o)
	})
}

// teamOf returns the team of a member.
func (t teamChange) teamOf(ctx context.Context, member string) (string, error) {
	p, err := t.client.Policies.Get(ctx, member)
	if errors.Is(err, client.ErrForbidden) { // A lead reads no policies, and sees one team.
		own, err := t.client.Teams.List(ctx, client.ListOptions{})
		if err == nil && len(own.Teams) == 1 {
			return own.Teams[0].Name, nil
		}
	}
	if errors.Is(err, client.ErrNotFound) || err == nil && p.Parent == "" {
		return "", withHint(fmt.Errorf("there is no member %q", member), "clawd team show TEAM lists the members of a team")
	}
	return p.Parent, err
}

func (c *cli) teamCreateCommand() *cobra.Command {
	var limits limitFlags
	var parent string
	cmd := c.changeCommand(&cobra.Command{
		Use:   "create TEAM",
		Short: "Create a team",
		Long: `Create a team. Its budget is strict, and warns at 80 % and 100 %. The form of a
budget is [UNIT=]AMOUNT/PERIOD[@ZONE]. UNIT is money (default), tokens or
requests; PERIOD is hour, day, week or month.`,
		Example: `  clawd team create research --budget 1500/month --models 'anthropic/*,openai/gpt-5*'`,
		Args:    cobra.ExactArgs(1),
	}, func(ctx context.Context, t teamChange, args []string) error {
		s, err := limits.settings()
		if err != nil {
			return err
		}
		s.Parent = &parent
		err = t.putTeam(ctx, "created", args[0], s, client.TeamOptions{IfAbsent: true})
		if errors.Is(err, client.ErrPrecondition) {
			return withHint(fmt.Errorf("the name %q is in use", args[0]), "clawd team set changes a team")
		}
		return err
	})
	limits.register(cmd)
	cmd.Flags().StringVar(&parent, "parent", "", "`team` above this one, such as a department, whose budget it shares")
	return cmd
}

func (c *cli) teamSetCommand() *cobra.Command {
	var limits limitFlags
	var parent string
	var cmd *cobra.Command
	cmd = c.changeCommand(&cobra.Command{
		Use:   "set TEAM|MEMBER",
		Short: "Change the budget or the models of a team or a member",
		Long: `Change the budget or the models of a team or a member. --budget replaces all its
budgets, and keeps what was spent.`,
		Example: `  clawd team set research --budget 2000/month
  clawd team set ada --models all`,
		Args: cobra.ExactArgs(1),
	}, func(ctx context.Context, t teamChange, args []string) error {
		s, err := limits.settings()
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("parent") {
			s.Parent = &parent
		}
		if s.Budget == nil && s.Models == nil && s.Parent == nil {
			return usagef("nothing to change: give --budget, --models or --parent")
		}
		name := args[0]
		_, err = t.client.Teams.Get(ctx, name)
		if err == nil {
			return t.putTeam(ctx, "set", name, s, client.TeamOptions{IfPresent: true})
		}
		if !errors.Is(err, client.ErrNotFound) || s.Parent != nil {
			return err
		}
		team, notMember := t.teamOf(ctx, name)
		if notMember != nil {
			return fmt.Errorf("there is no team and no member %q", name)
		}
		done, err := t.putMember(ctx, team, name, ofMember(s), client.TeamOptions{IfPresent: true})
		if err != nil {
			return err
		}
		return c.showChanged(done, t.flags, "set  %s", printable(name))
	})
	limits.register(cmd)
	cmd.Flags().StringVar(&parent, "parent", "", "`team` above a team, or '' for none")
	return cmd
}

func (c *cli) teamRenameCommand() *cobra.Command {
	return c.changeCommand(&cobra.Command{
		Use:   "rename TEAM NAME",
		Short: "Rename a team; it keeps its members, its spending and its history",
		Args:  cobra.ExactArgs(2),
	}, func(ctx context.Context, t teamChange, args []string) error {
		if args[0] == "" || args[0] == args[1] {
			return usagef("give the present name of the team, and then its new name")
		}
		return t.putTeam(ctx, "renamed", args[1], client.TeamSettings{RenamedFrom: args[0]}, client.TeamOptions{})
	})
}

func (c *cli) teamDeleteCommand() *cobra.Command {
	return c.changeCommand(&cobra.Command{
		Use:   "delete TEAM",
		Short: "Delete a team without members; its past usage stays in statements",
		Args:  cobra.ExactArgs(1),
	}, func(ctx context.Context, t teamChange, args []string) error {
		done, err := c.makeChange(t.flags, func(dryRun bool) (client.Changed, error) {
			return t.client.Teams.Delete(ctx, args[0], client.TeamOptions{DryRun: dryRun})
		})
		if err != nil {
			return err
		}
		return c.showChanged(done, t.flags, "deleted  %s", printable(args[0]))
	})
}

func (c *cli) teamMoveCommand() *cobra.Command {
	return c.changeCommand(&cobra.Command{
		Use:   "move MEMBER... TEAM",
		Short: "Move members to another team; their past usage stays where it was",
		Args:  cobra.MinimumNArgs(2),
	}, func(ctx context.Context, t teamChange, args []string) error {
		names, team := args[:len(args)-1], args[len(args)-1]
		if len(names) > 1 {
			if team == "" {
				return usagef("the name of the team is empty")
			}
			r := lineupChange{teamChange: t, lineup: client.Lineup{Members: membersNamed(names, team)}}
			return r.run(ctx)
		}
		done, err := t.putMember(ctx, args[1], args[0], client.MemberSettings{}, client.TeamOptions{IfPresent: true})
		if errors.Is(err, client.ErrPrecondition) {
			return withHint(fmt.Errorf("there is no member %q", args[0]), "clawd team add TEAM MEMBER adds one")
		}
		if err != nil {
			return err
		}
		return c.showChanged(done, t.flags, "moved  %s  to %s", printable(args[0]), printable(args[1]))
	})
}

func (c *cli) teamRemoveCommand() *cobra.Command {
	return c.changeCommand(&cobra.Command{
		Use:   "remove MEMBER...",
		Short: "Remove members and revoke their keys; their past usage stays with their teams",
		Args:  cobra.MinimumNArgs(1),
	}, func(ctx context.Context, t teamChange, args []string) error {
		if len(args) > 1 {
			r := lineupChange{teamChange: t, lineup: client.Lineup{Remove: args}}
			return r.run(ctx)
		}
		team, err := t.teamOf(ctx, args[0])
		if err != nil {
			return err
		}
		done, err := c.makeChange(t.flags, func(dryRun bool) (client.Changed, error) {
			return t.client.Teams.RemoveMember(ctx, team, args[0], client.TeamOptions{DryRun: dryRun})
		})
		if err != nil {
			return err
		}
		return c.showChanged(done, t.flags, "removed  %s", printable(args[0]))
	})
}
