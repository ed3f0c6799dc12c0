package main

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/openclaw/clawd/client"
)

// completionTimeout is how long a shell may be blocked by a node that does not answer.
const completionTimeout = time.Second

// completionPage is the number of names that one request asks for.
const completionPage = 200

// nameSource lists a page of names on a node. next is the last name that it has looked at, if more
// follow. A source may ignore the options, and return all names.
type nameSource func(ctx context.Context, cl *client.Client, o client.ListOptions) (names []string, next string, err error)

// plainName matches the names that every shell can insert as they are. Callers choose the names of
// agents and keys, so a name may contain a line break or a command.
var plainName = regexp.MustCompile(`^[\pL\pN_/@+][\pL\pM\pN_/@+.,:=%#-]*$`)

// askForNames returns the names that begin with typed. It reports no error, because the user is in
// the middle of a line, and the command itself will report it.
func (c *cli) askForNames(ctx context.Context, sources []nameSource, typed string) (offers []string) {
	if c.addr == runAddr { // The node of clawd run would have to be started.
		return nil
	}
	cl, err := c.connect(c.addr, client.Options{MaxRetries: -1})
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	for _, source := range sources {
		o := client.ListOptions{Prefix: typed, Limit: completionPage}
		names, next, err := source(ctx, cl, o)
		names = offerable(names, typed)
		if err == nil && next != "" {
			// A shell inserts the beginning that all offers share. If the first page ends with
			// customer:199, that would be "customer:", although user:1 exists, too.
			o.After = max(next, sharedBeginning(names)+string(unicode.MaxRune))
			var others []string
			others, _, err = source(ctx, cl, o)
			names = append(names, offerable(others, typed)...)
		}
		if err == nil {
			offers = append(offers, names...)
		}
	}
	slices.Sort(offers)
	return slices.Compact(offers)
}

func offerable(names []string, typed string) []string {
	return slices.DeleteFunc(withPrefix(names, typed), func(name string) bool { return !plainName.MatchString(name) })
}

// sharedBeginning returns the longest text with which all names begin.
func sharedBeginning(names []string) string {
	if len(names) == 0 {
		return ""
	}
	shared := []rune(slices.Min(names))
	for last := slices.Max(names); !strings.HasPrefix(last, string(shared)); {
		shared = shared[:len(shared)-1]
	}
	return string(shared)
}

func namesOf[T any](items []T, name func(T) string) (names []string) {
	for _, item := range items {
		names = append(names, name(item))
	}
	return names
}

func agentNames(ctx context.Context, cl *client.Client, o client.ListOptions) ([]string, string, error) {
	l, err := cl.Agents.List(ctx, o)
	return namesOf(l.Agents, func(a client.AgentSummary) string { return a.Agent }), l.Next, err
}

func assignedAgentNames(ctx context.Context, cl *client.Client, o client.ListOptions) ([]string, string, error) {
	l, err := cl.Agents.Assignments(ctx, "", o)
	return namesOf(l.Assignments, func(a client.Assignment) string { return a.Agent }), l.Next, err
}

func stoppedAgentNames(ctx context.Context, cl *client.Client, o client.ListOptions) ([]string, string, error) {
	l, err := cl.Agents.Stops(ctx, o)
	return namesOf(l.Stops, func(s client.Stop) string { return s.Agent }), l.Next, err
}

func policyNames(ctx context.Context, cl *client.Client, o client.ListOptions) ([]string, string, error) {
	l, err := cl.Policies.List(ctx, o)
	return namesOf(l.Policies, func(p client.Policy) string { return p.Name }), l.Next, err
}

// teamNames lists policies, because a list of teams reads the bills of all members.
func teamNames(ctx context.Context, cl *client.Client, _ client.ListOptions) (names []string, _ string, _ error) {
	for p, err := range cl.Policies.All(ctx) {
		if err != nil {
			return nil, "", err
		}
		if p.Team {
			names = append(names, p.Name)
		}
		if p.Parent != "" {
			names = append(names, p.Parent)
		}
	}
	return names, "", nil
}

func teamMemberNames(ctx context.Context, cl *client.Client, o client.ListOptions) ([]string, string, error) {
	l, err := cl.Policies.List(ctx, o)
	members := slices.DeleteFunc(l.Policies, func(p client.Policy) bool { return p.Parent == "" || p.Team })
	return namesOf(members, func(p client.Policy) string { return p.Name }), l.Next, err
}

func poolNames(ctx context.Context, cl *client.Client, o client.ListOptions) ([]string, string, error) {
	l, err := cl.Pools.List(ctx, o)
	return namesOf(l.Pools, func(p client.Pool) string { return p.Name }), l.Next, err
}

func modelNames(ctx context.Context, cl *client.Client, o client.ListOptions) ([]string, string, error) {
	l, err := cl.Prices.List(ctx, o)
	return namesOf(l.Prices, func(p client.Price) string { return p.Model }), l.Next, err
}

func storeKeys(ctx context.Context, cl *client.Client, o client.ListOptions) ([]string, string, error) {
	l, err := cl.KV.List(ctx, client.KeyListOptions{ListOptions: o})
	return namesOf(l.Keys, func(k client.KeyInfo) string { return k.Key }), l.Next, err
}

func tenantNames(ctx context.Context, cl *client.Client, o client.ListOptions) ([]string, string, error) {
	l, err := cl.Tenants.List(ctx, o)
	return namesOf(l.Tenants, func(t client.Tenant) string { return t.Tenant }), l.Next, err
}

func keyIDs(ctx context.Context, cl *client.Client, _ client.ListOptions) (ids []string, _ string, _ error) {
	for key, err := range cl.Keys.All(ctx) {
		if err != nil {
			return nil, "", err
		}
		ids = append(ids, key.ID)
	}
	return ids, "", nil
}

func nodeNames(ctx context.Context, cl *client.Client, _ client.ListOptions) ([]string, string, error) {
	cluster, err := cl.Cluster.Get(ctx)
	return namesOf(cluster.Members, func(m client.Member) string { return m.Name }), "", err
}
