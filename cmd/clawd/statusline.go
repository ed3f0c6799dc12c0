package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/launch"
	"github.com/openclaw/clawd/internal/cli/launch/runstate"
)

func (c *cli) statuslineCommand() *cobra.Command {
	var isHook bool
	cmd := &cobra.Command{
		Use:   "statusline [AGENT]",
		Short: "Print in one line what your budgets have left",
		Long: `Print in one line what your budgets have left, for a prompt or a status bar.
Inside a run, the line is about that run. Elsewhere, it is about AGENT, or about
all agents and a loaded key file. Without a budget, the command prints nothing.`,
		Example: `  clawd statusline claude
  tmux set -g status-right '#(clawd statusline)'`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if isHook {
				return c.answerHook(cmd.Context())
			}
			line, err := statusOfRuns(cmd.Context(), args)
			if len(args) == 0 {
				line = strings.Trim(line+"; "+c.statusAtGateway(cmd.Context()), "; ")
			}
			if line != "" {
				fmt.Fprintln(c.stdout, line)
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&isHook, "hook", false, "answer a hook that clawd run has given to an agent")
	must(cmd.Flags().MarkHidden("hook"))
	return cmd
}

// statusAtGateway returns the line for a loaded key file, or "". A prompt waits for the line, so a
// failure is a few words.
func (c *cli) statusAtGateway(ctx context.Context) string {
	const unknown = "budget unknown (clawd budget list)"
	gateway, key := loadedGateway()
	if gateway == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	cl, err := c.connect(gateway, client.Options{APIKey: key})
	if err != nil {
		return unknown
	}
	member, err := memberOf(ctx, cl)
	if err != nil {
		return unknown
	}
	if agent, err := cl.Agents.Get(ctx, member); err == nil && agent.Stopped != nil {
		if agent.Stopped.RemovalAt != 0 {
			return printable(member) + " is " + suspensionText(agent.Stopped.RemovalAt)
		}
		return printable(member) + " is stopped"
	}
	list, err := cl.Budgets.List(ctx, client.BudgetOptions{Agent: member, Unit: "money"})
	if err != nil {
		return unknown
	}
	budgets := slices.DeleteFunc(list.Budgets, func(b client.Budget) bool { return len(b.Models) > 0 })
	if len(budgets) == 0 {
		return ""
	}
	least := slices.MinFunc(budgets, func(a, b client.Budget) int { return cmp.Compare(amountLeft(&a), amountLeft(&b)) })
	return fmt.Sprintf("%s %s of %s left", printable(least.Owner), least.Text(least.Left), least.Text(least.Limit))
}

func amountLeft(b *client.Budget) float64 {
	left, _ := strconv.ParseFloat(b.Left, 64) // a node sends a decimal number
	return left
}

func statusOfRuns(ctx context.Context, args []string) (string, error) {
	if launch.InsideRun() && len(args) == 0 {
		return launch.RunStatus(ctx)
	}
	dir, dirErr := runstate.Dir()
	command, err := runNodeCommand()
	if err := errors.Join(dirErr, err); err != nil {
		return "", err
	}
	return runstate.Status(ctx, dir, command, append(args, "")[0], time.Now())
}

// answerHook answers the end of a turn with the status, which Codex shows to the user. It answers other events with the advice of
// the run, which Claude Code adds to its next request.
func (c *cli) answerHook(ctx context.Context) error {
	var event struct {
		Name     string `json:"hook_event_name"`
		Session  string `json:"session_id"`
		Subagent string `json:"agent_id"`
	}
	if err := json.NewDecoder(c.stdin).Decode(&event); err != nil {
		return fmt.Errorf("the input is no event of an agent: %w", err)
	}
	if event.Name == "Stop" {
		line, err := launch.RunStatus(ctx)
		if err != nil || line == "" {
			return err
		}
		return json.NewEncoder(c.stdout).Encode(map[string]string{"systemMessage": "clawd: " + line})
	}
	advice, err := launch.Advice(ctx, event.Session+"/"+event.Subagent)
	if err != nil || advice == "" {
		return err
	}
	return json.NewEncoder(c.stdout).Encode(map[string]any{
		"hookSpecificOutput": map[string]string{"hookEventName": event.Name, "additionalContext": advice},
	})
}
