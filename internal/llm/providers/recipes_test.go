package providers

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Helm and Terraform refuse a provider without a URL unless the node knows one.
func TestTheRecipesKnowEachProviderWithAURL(t *testing.T) {
	var names []string
	for _, p := range All {
		if p.URL != "" {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	want := `"` + strings.Join(names, " ") + `"`
	for _, path := range []string{"deploy/helm/clawd/templates/config.yaml", "terraform/modules/cluster/variables.tf"} {
		if text, err := os.ReadFile("../../../" + path); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s lacks the list %s: %v", path, want, err)
		}
	}
}
