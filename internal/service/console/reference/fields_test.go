package reference

import (
	"flag"
	"fmt"
	"html"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/test/marked"
)

var update = flag.Bool("update", false, "write docs/reference/policy.md")

var schemaLink = regexp.MustCompile(`<a href="#schema-(\w+)">\w+</a>`)

// The page has the objects that operators write, and every schema to which they refer.
func TestTheReferenceHasAllFieldsOfPolicies(t *testing.T) {
	document, err := os.ReadFile("../../../../api/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	v, err := viewOf(document)
	if err != nil {
		t.Fatal(err)
	}
	names := []string{"Policy", "Limit", "Window", "Pool", "Price"}
	markdown := func(fragment string) string {
		linked := schemaLink.ReplaceAllStringFunc(fragment, func(link string) string {
			name := schemaLink.FindStringSubmatch(link)[1]
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
			return "[" + name + "](#" + strings.ToLower(name) + ")"
		})
		return html.UnescapeString(strings.NewReplacer("<code>", "`", "</code>", "`", " | ", ", ").Replace(linked))
	}
	oneLine := func(text string) string {
		return strings.ReplaceAll(strings.Join(strings.Fields(text), " "), "|", `\|`)
	}
	var b strings.Builder
	for i := 0; i < len(names); i++ { // the list grows
		at := slices.IndexFunc(v.Schemas, func(s shape) bool { return s.Name == names[i] })
		if at < 0 {
			t.Fatalf("the contract has no schema %s", names[i])
		}
		s := v.Schemas[at]
		fmt.Fprintf(&b, "## %s\n\n", s.Name)
		if s.Text != "" {
			fmt.Fprintf(&b, "%s\n\n", oneLine(s.Text))
		}
		if len(s.Rows) == 0 {
			fmt.Fprintf(&b, "Type: %s.\n\n", strings.TrimSuffix(markdown(string(s.Type))+"; "+s.Limits, "; "))
			continue
		}
		b.WriteString("| Field | Type | Meaning |\n|---|---|---|\n")
		for _, r := range s.Rows {
			kind := strings.TrimSuffix(markdown(string(r.Type))+"; "+r.Limits, "; ")
			if r.Required {
				kind += "; required"
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", r.Name, kind, oneLine(r.Text))
		}
		b.WriteString("\n")
	}
	sync := marked.Check
	if *update {
		sync = marked.Rewrite
	}
	if err := sync("../../../../docs/reference/policy.md", "fields", b.String()); err != nil {
		t.Errorf("%v: run make reference", err)
	}
}
