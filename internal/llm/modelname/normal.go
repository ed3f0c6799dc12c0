package modelname

import (
	"regexp"
	"strings"
)

var (
	// hostPrefix is what Bedrock and Databricks put before the name of a model: a region and a maker.
	hostPrefix = regexp.MustCompile(`^(databricks-|((us|us-gov|eu|apac|au|jp|ca|in|global)\.)?([a-z]+\.|ai21\.)?)([a-z])`)
	// hostSuffix is what follows the name of a model without changing its kind: a date, a revision, a stage.
	hostSuffix = regexp.MustCompile(`(@.*|-v\d+:\d+.*|:.*|-\d{4}-\d\d-\d\d|-\d{8}|-(preview|exp)-\d\d-\d\d(\d\d)?|-latest|-preview|-exp)$`)
	// word is a number with its unit, such as 70b or 4o, or a run of letters.
	word = regexp.MustCompile(`\d+[a-z]*|[a-z]+`)
)

// Words returns the words and numbers that identify a model at every host. For us.anthropic.claude-sonnet-4-6 and for
// anthropic/claude-sonnet-4.6:nitro, they are claude, sonnet, 4 and 6. The words of a fine-tuned model begin with ft.
func Words(model string) []string { return word.FindAllString(Bare(model), -1) }

// Bare returns the name of a model without what hosts put around it: claude-sonnet-4-6 for us.anthropic.claude-sonnet-4-6-v1:0.
func Bare(model string) string {
	name := strings.ToLower(model[strings.LastIndexByte(model, '/')+1:])
	if base, tuned := strings.CutPrefix(name, "ft:"); tuned {
		name = "ft-" + base
	}
	name = hostPrefix.ReplaceAllString(name, "$5")
	for {
		suffix := hostSuffix.FindStringIndex(name)
		if suffix == nil {
			return name
		}
		name = name[:suffix[0]]
	}
}
