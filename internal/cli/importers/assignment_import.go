package importers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
)

// AssignmentImport has the changes that a file of assignments makes.
type AssignmentImport struct {
	Changes   []wire.Assignment
	Unchanged int
	// Examples describe the first changes.
	Examples []string
	// WithEffects are the changes that switch off limits in requests, or that cost a customer credit.
	WithEffects []wire.Assigned

	client *client.Client
	lines  []int // of Changes
}

const maxExamples = 10

// PlanAssignments compares rows with the cluster, and has a node check all changes. It changes nothing.
func PlanAssignments(ctx context.Context, cl *client.Client, rows []AssignmentRow) (*AssignmentImport, error) {
	present, err := presentAssignments(ctx, cl)
	if err != nil {
		return nil, err
	}
	plan := &AssignmentImport{client: cl}
	policies := make(map[string]*client.Policy)
	for i := range rows {
		row := &rows[i]
		have, next := present[row.Agent], wire.Assignment{Agent: row.Agent}
		if row.Policy != "" {
			if err := readPolicy(ctx, cl, policies, row.Policy); err != nil {
				return nil, fmt.Errorf("line %d: %w", row.Line, err)
			}
			next = row.Over(&have, policies[row.Policy])
		}
		if have.Problem == "" && next.PeriodStart == "" && have.Terms() == next.Terms() {
			plan.Unchanged++
			continue
		}
		plan.Changes = append(plan.Changes, next)
		plan.lines = append(plan.lines, row.Line)
	}
	return plan, plan.check(ctx)
}

// check has a node check the changes. It drops those whose date changes nothing, which only the node knows.
func (plan *AssignmentImport) check(ctx context.Context) error {
	var results []wire.Assigned
	_, err := plan.eachPart(func(part []wire.Assignment) error {
		more, err := plan.client.Agents.CheckAssignments(ctx, part)
		results = append(results, more...)
		return err
	})
	if err != nil {
		return err
	}
	changes, lines := plan.Changes, plan.lines
	plan.Changes, plan.lines = nil, nil
	for i, change := range changes {
		hasResult := i < len(results)
		if hasResult && change.PeriodStart != "" && !results[i].Changed {
			plan.Unchanged++
			continue
		}
		plan.Changes = append(plan.Changes, change)
		plan.lines = append(plan.lines, lines[i])
		if hasResult && len(results[i].ReplacedLimits)+len(results[i].Effects) > 0 {
			plan.WithEffects = append(plan.WithEffects, results[i])
		}
		if hasResult && len(plan.Examples) < maxExamples {
			plan.Examples = append(plan.Examples, results[i].String())
		}
	}
	return nil
}

func presentAssignments(ctx context.Context, cl *client.Client) (map[string]wire.Assignment, error) {
	byAgent := make(map[string]wire.Assignment)
	for o := (client.ListOptions{Limit: wire.MaxAssignments}); ; {
		page, err := cl.Agents.Assignments(ctx, "", o)
		for _, a := range page.Assignments {
			byAgent[a.Agent] = a
		}
		if err != nil || page.Next == "" {
			return byAgent, err
		}
		o.After = page.Next
	}
}

// readPolicy adds a policy to known. An export may write Pro for pro.
func readPolicy(ctx context.Context, cl *client.Client, known map[string]*client.Policy, name string) error {
	if known[name] != nil {
		return nil
	}
	for _, spelling := range []string{name, strings.ToLower(name)} {
		p, err := cl.Policies.Get(ctx, spelling)
		if !errors.Is(err, client.ErrNotFound) {
			known[name] = &p
			return err
		}
	}
	return fmt.Errorf("the policy %q does not exist: create it first, or choose one from clawd policy list", name)
}

// Run makes the changes, and returns how many of them are confirmed.
func (plan *AssignmentImport) Run(ctx context.Context) (done int, err error) {
	return plan.eachPart(func(part []wire.Assignment) error {
		_, err := plan.client.Agents.AssignMany(ctx, part)
		return err
	})
}

// eachPart sends the changes in requests of the largest size. An error about a change names its line.
func (plan *AssignmentImport) eachPart(send func([]wire.Assignment) error) (done int, err error) {
	for part := range slices.Chunk(plan.Changes, wire.MaxAssignments) {
		if err := send(part); err != nil {
			return done, inLine(err, plan.lines[done:])
		}
		done += len(part)
	}
	return done, nil
}

func inLine(err error, lines []int) error {
	refusal, found := errors.AsType[*client.Error](err)
	if !found {
		return err
	}
	var i uint
	if n, _ := fmt.Sscanf(refusal.Problem.Field, "assignments[%d]", &i); n == 0 || i >= uint(len(lines)) {
		return err
	}
	_, reason, _ := strings.Cut(refusal.Problem.Detail, "]")
	if field, isField := strings.CutPrefix(reason, "."); isField {
		reason = ": " + field
	}
	return fmt.Errorf("line %d%s", lines[i], reason)
}
