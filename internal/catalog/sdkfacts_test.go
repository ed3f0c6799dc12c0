package catalog

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the facts of the SDKs")

// sdkFlags and the tokens of an image are the facts that the reader of a request needs. The node applies the others.
var sdkFlags = []struct {
	name  string
	isSet func(Facts) bool
}{
	{"ADDS_INPUT", func(f Facts) bool { return f.AddsInput }},
	{"MAXIMUM_EXCLUDES_REASONING", func(f Facts) bool { return f.MaximumExcludesReasoning }},
	{"MEDIA_BY_TOKENS", func(f Facts) bool { return f.MediaByTokens }},
	{"ONLY_MAX_TOKENS", func(f Facts) bool { return f.OnlyMaxTokens }},
	{"ZERO_FILLS_CACHE", func(f Facts) bool { return f.ZeroFillsCache }},
}

// sdkFile has the beginning of a generated file, and the formats of a fact that is true or false, of one that is a number, and of a row
// of the latter.
type sdkFile struct{ path, head, flag, number, row string }

var sdkFiles = []sdkFile{
	{
		path: "../../sdk/python/src/openclaw_rating/_facts.py",
		head: `"""Facts about models. Generated from internal/catalog/facts.tsv by make generate; do not edit.

Each expression is searched in the provider, a tab and the model, in lower case. In a list, the first match applies.
"""

# fmt: off
# ruff: noqa: E501, RUF100
import re

`,
		flag: "%s = re.compile(r\"%s\")\n", number: "%s = [%s]\n", row: "(re.compile(r\"%s\"), %d)",
	},
	{
		path: "../../sdk/typescript/src/facts.ts",
		head: `// Facts about models. Generated from internal/catalog/facts.tsv by make generate; do not edit.
// Each expression is searched in the provider, a tab and the model, in lower case. In a list, the first match applies.
// biome-ignore-all format: one fact in each line

`,
		flag: "export const %s = /%s/;\n", number: "export const %s: [RegExp, number][] = [%s];\n", row: "[/%s/, %d]",
	},
}

// expression translates the patterns of a row. It leaves out wildcards at both ends, which would only cost backtracking and, in the
// bundles of the TypeScript SDK, bytes.
func expression(row factRow) string {
	translate := strings.NewReplacer(`\*`, ".*", "/", `\/`)
	provider := translate.Replace(regexp.QuoteMeta(row.provider))
	model := translate.Replace(regexp.QuoteMeta(row.model))
	if !strings.Contains(row.model, "/") && !strings.HasPrefix(row.model, "*") {
		model = `(.*\/)?` + model
	}
	return strings.TrimSuffix(strings.TrimPrefix("^"+provider+`\t`+model+"$", "^.*"), ".*$")
}

// sdkRows leaves the rows for one name to the node. An SDK knows only the host of a provider, and not its usual name.
func sdkRows() FactList {
	return slices.DeleteFunc(slices.Clone(IncludedFacts), func(row factRow) bool { return !strings.Contains(row.provider, "*") })
}

func (f sdkFile) text(list FactList) string {
	text := f.head
	for _, fact := range sdkFlags {
		var expressions []string
		for _, row := range list {
			if fact.isSet(row.facts) {
				expressions = append(expressions, expression(row))
			}
		}
		text += fmt.Sprintf(f.flag, fact.name, cmp.Or(strings.Join(expressions, "|"), "^$")) // the tab makes ^$ match nothing
	}
	var rows []string
	for _, row := range slices.Backward(list) {
		if tokens := row.facts.ImageTokens; tokens != 0 {
			rows = append(rows, fmt.Sprintf(f.row, expression(row), tokens))
		}
	}
	return text + fmt.Sprintf(f.number, "IMAGE_TOKENS", strings.Join(rows, ", "))
}

func TestTheSDKsHaveTheFacts(t *testing.T) {
	for _, file := range sdkFiles {
		want := file.text(sdkRows())
		if *update {
			if err := os.WriteFile(file.path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(file.path); err != nil || string(got) != want {
			t.Errorf("%s differs from facts.tsv: run make generate (%v)", file.path, err)
		}
	}
}

func TestTheExpressionsOfTheSDKsMatchWhatTheRowsMatch(t *testing.T) {
	providers := []string{"", "openai", "groq", "openrouter", "my-openrouter", "api.mistral.ai", "together_ai", "ollama", "grok"}
	models := []string{
		"", "gpt-4o-mini", "openai/gpt-4o-mini-tts", "x-ai/grok-4", "gpt-5:online", "gpt-5:online-not", "compound-mini", "a/compound",
		"my-compound", "groq/compound", "a/groq/compound", "openrouter/auto", "anthropic.claude-opus-4", "dall-e-3",
		"mistral-large",
	}
	for _, row := range sdkRows() {
		translated := regexp.MustCompile(expression(row))
		only := FactList{{provider: row.provider, model: row.model, facts: Facts{AddsInput: true}}}
		for _, p := range providers {
			for _, m := range models {
				if got, want := translated.MatchString(p+"\t"+m), only.Of(p, m).AddsInput; got != want {
					t.Errorf("%s %s for %q %q: the SDKs find %v, and the node %v", row.provider, row.model, p, m, got, want)
				}
			}
		}
	}
}
