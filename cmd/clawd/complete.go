package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cli/replay"
	"github.com/openclaw/clawd/internal/cli/tabular"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/ratelimit"
)

// Each key of the next two tables is a placeholder or a flag. Words in front of it restrict the
// entry to a command, or to the commands of a group. The longest key wins.

// namedByNode says which names the node offers for the placeholders of a usage line, and for flags.
var namedByNode = map[string][]nameSource{
	"AGENT":                 {agentNames},
	"AGENT|TEAM":            {agentNames, teamNames},
	"POLICY":                {policyNames},
	"TEAM":                  {teamNames},
	"TEAM|MEMBER":           {teamNames, teamMemberNames},
	"MODEL":                 {modelNames},
	"agents resume AGENT":   {stoppedAgentNames},
	"agents unassign AGENT": {assignedAgentNames},
	"key ID|KEY":            {keyIDs},
	"kv KEY":                {storeKeys},
	"kv PREFIX":             {storeKeys},
	"members MEMBER":        {nodeNames},
	"policy NAME":           {policyNames},
	"pool NAME":             {poolNames},
	"team MEMBER":           {teamMemberNames},
	"tenant NAME":           {tenantNames},

	"team create TEAM": nil, // a new name
	"team add MEMBER":  nil,
	"cap AGENT":        nil, // the name of a program
	"statusline AGENT": nil,

	"--pool":                      {poolNames},
	"--team":                      {teamNames},
	"--tenant":                    {tenantNames},
	"agents assignments --policy": {policyNames},
	"budget list --policy":        {policyNames},
	"policy set --parent":         {policyNames},
	"team --parent":               {teamNames},
}

// fixedWords are the values of the flags and arguments that take one of a few words.
var fixedWords = map[string][]string{
	"--algorithm":        {ratelimit.TokenBucket, ratelimit.FixedWindow, ratelimit.SlidingWindow},
	"--base-urls":        {"real", "clawd"},
	"--date-order":       {tabular.DayFirst, tabular.MonthFirst},
	"--durability":       wordsOf(ratelimit.Async, ratelimit.Reserve, ratelimit.Sync),
	"--group-by":         {"agent", "team", "provider", "model", "day", "session", "tag"},
	"--log-format":       {"json", "text"},
	"--log-level":        {"debug", "info", "warn", "error"},
	"--minority":         {ratelimit.MinorityHold},
	"--mode":             {ratelimit.ModeEventual, ratelimit.ModeStrict},
	"--on-exhaustion":    {ratelimit.ExhaustionDeny, ratelimit.ExhaustionThrottle, ratelimit.ExhaustionFlag},
	"--inline":           {ratelimit.InlineBoth, ratelimit.InlinePolicy, ratelimit.InlineRequest},
	"--on-expiry":        {ratelimit.ExpiryEstimate, ratelimit.ExpiryCancel},
	"--on-unavailable":   {"local", "deny", "allow"},
	"--output":           wordsOf(formatTable, formatJSON),
	"--redis-durability": {"sync", "async", "async-counters"},
	"--result":           {"done", "refused", "failed"},
	"--role":             {"full", "edge"},
	"--scope":            {ratelimit.ScopeAgent, ratelimit.ScopeGroup},
	"--sort":             {"name", "nearest"},
	"--time-unit":        slices.Sorted(maps.Keys(numberUnits))[1:], // without the empty default
	"--tls":              {"off"},
	"--tuner":            {"off", "shadow", "on"},
	"--unit":             {"money", "tokens", "requests", "input_tokens", "cached_tokens", "output_tokens"},
	"--window":           wordsOf(ratelimit.Hourly, ratelimit.Daily, ratelimit.Weekly, ratelimit.Monthly),

	"ca issue --for":         wordsOf(pki.ForNode, pki.ForEdge, pki.ForServer, pki.ForClient),
	"enforcement off --also": {"strict", "money", "credit"},
	"key create --role":      wordsOf(access.Roles...),
	"kv --replicas":          {"majority"},
	"policy import --from":   {"envoy"},
	"replay --format":        replay.Formats,
	"replay --model-fault":   replay.Faults(),
	"replay --parts":         {replay.PartsForecast, replay.PartsEqual},
	"replay --placement":     {replay.Sticky, replay.Spread},
	"replay --policy":        replay.Policies,
	"replay --world":         replay.Worlds(),
	"usage import --format":  {tabular.CSV, tabular.JSON},
	"usage details on|off":   {"on", "off"},
}

// pathPlaceholders are the arguments for which the shell offers files.
var pathPlaceholders = []string{"FILE", "DIRECTORY", "TARGET", "BACKUP", "ARCHIVE", "PROGRAM"}

func wordsOf[T ~string](values ...T) (words []string) {
	for _, value := range values {
		words = append(words, string(value))
	}
	return words
}

// addCompletions tells the shell what the arguments and flags of a command can be.
func (c *cli) addCompletions(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if complete := c.completerOf(cmd, "--"+f.Name); complete != nil {
			must(cmd.RegisterFlagCompletionFunc(f.Name, complete))
		}
	})
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) (offers []string, _ cobra.ShellCompDirective) {
		for _, placeholder := range placeholdersAt(cmd.Use, len(args)) {
			if slices.Contains(pathPlaceholders, placeholder) {
				return nil, cobra.ShellCompDirectiveDefault
			}
			if complete := c.completerOf(cmd, placeholder); complete != nil {
				more, _ := complete(cmd, args, typed)
				offers = append(offers, more...)
			}
		}
		return offers, cobra.ShellCompDirectiveNoFileComp
	}
}

// completerOf returns the completion of a placeholder or a flag of a command, or nil.
func (c *cli) completerOf(cmd *cobra.Command, what string) cobra.CompletionFunc {
	words := commandWords(cmd)
	for n := len(words); n >= 0; n-- {
		key := strings.Join(append(words[:n:n], what), " ")
		if fixed, found := fixedWords[key]; found {
			return func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
				return withPrefix(fixed, typed), cobra.ShellCompDirectiveNoFileComp
			}
		}
		if sources, found := namedByNode[key]; found {
			return func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
				return c.askForNames(cmd.Context(), sources, typed), cobra.ShellCompDirectiveNoFileComp
			}
		}
	}
	return nil
}

// placeholdersAt returns what a usage line allows as the argument with an index. After a repeated
// placeholder, as in "move MEMBER... TEAM", that can be one of two.
func placeholdersAt(use string, index int) (allowed []string) {
	words := strings.Fields(use)[1:]
	position := 0
	for len(words) > 0 && position <= index {
		word := strings.Trim(words[0], "[]")
		words = words[1:]
		if strings.HasPrefix(word, "-") {
			if word != "--" && len(words) > 0 {
				words = words[1:] // the value of the flag
			}
			continue
		}
		name := strings.TrimRight(word, ".…")
		isRepeated := name != word
		if isRepeated || position == index || len(allowed) > 0 {
			allowed = append(allowed, name)
		}
		position++
	}
	return allowed
}

func withPrefix(words []string, prefix string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(word string) bool { return !strings.HasPrefix(word, prefix) })
}
