package catalog

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/rating"
)

const small = "date\t2026-01-02\nsource\tl\tlist 1\n" +
	"azure/m\tl\t0\t0\t=3\n" +
	"gemini/g\tl\t0\t0\t=4\tfrom 2026-02-01\t=5\n" +
	"groq/openai/m\tl\t0\t0\t=6\n" +
	"openai/m\tl\t1000\t100\t#search=,,,,0.01\t=2.5,10,1.25\n" +
	"xai/grok\tl\t0\t0\t=7\n"

func TestFind(t *testing.T) {
	table := New(small)
	for _, c := range [][3]string{
		{"", "m", "m 2.5"},
		{"openai", "m", "m 2.5"},
		{"my-proxy", "m", "m 2.5"},
		{"", "openai/m", "openai/m 2.5"},
		{"azure", "m", "azure/m 3"},
		{"Acme.openai.azure.com", "m", "azure/m 3"},
		{"notopenai.azure.com", "m", "m 2.5"},
		{"", "azure/m", "azure/m 3"},
		{"groq", "openai/m", "groq/openai/m 6"},
		{"openai", "grok", "grok 7"},
		{"openrouter", "x-ai/grok", "x-ai/grok 7"},
		{"google", "models/g", "models/g 5"},
		{"", "M", ""},
		{"", "unknown/m", ""},
		{"", "", ""},
	} {
		got := ""
		if l, ok := table.Find(c[0], c[1]); ok {
			got = l.Name + " " + l.Prices[len(l.Prices)-1].InputPerMillion.String()
		}
		if got != c[2] {
			t.Errorf("%q of %q is %q, want %q", c[1], c[0], got, c[2])
		}
	}
}

func TestAGatewaysNameOfClaudeGetsAnthropicsPrice(t *testing.T) {
	table := New(small + "anthropic/claude-x-4-6\tl\t0\t0\t=3,15\n")
	listing, found := table.Find("vercel_ai_gateway", "anthropic/claude-x-4.6")
	if !found || listing.Name != "anthropic/claude-x-4.6" || listing.Prices[0].InputPerMillion != 3*rating.Unit {
		t.Errorf("found: %v, listing: %+v", found, listing)
	}
}

func TestTheAISDKsGatewayGetsVercelsPriceOnlyIfThereIsNoOther(t *testing.T) {
	table := New(small + "anthropic/claude-x-4-6\tl\t0\t0\t=3,15\n" +
		"vercel_ai_gateway/alibaba/q\tl\t0\t0\t=1,2\nvercel_ai_gateway/anthropic/claude-x-4-6\tl\t0\t0\t=4,20\n")
	for model, want := range map[string]string{"alibaba/q": "vercel_ai_gateway/alibaba/q", "anthropic/claude-x-4-6": "anthropic/claude-x-4-6"} {
		if listing, found := table.Find("gateway", model); !found || listing.Name != want {
			t.Errorf("%s is listed as %q (%v), want %q", model, listing.Name, found, want)
		}
	}
	if listing, found := table.Find("other", "alibaba/q"); found {
		t.Errorf("another provider gets the price of %s", listing.Name)
	}
}

func TestAnnouncedPriceBeginsAtItsDate(t *testing.T) {
	table, names := New(small), rating.ModelNames{Requested: "g"}
	change := time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	book := rating.NewBook(rating.NewBook(nil).Tariff(table, names, change-1).Unpublished())
	for ms, want := range map[int64]rating.Nano{change - 1: 4, change: 5} {
		tariff := book.Tariff(table, names, ms)
		if got := tariff.Price().InputPerMillion; got != want*rating.Unit || len(tariff.Unpublished()) > 0 {
			t.Errorf("at %d: %v, want %d; unpublished: %+v", ms, got, want, tariff.Unpublished())
		}
	}
}

func TestInvalidLinesHaveNoListing(t *testing.T) {
	for _, line := range []string{
		"l\t0\t0", "x\t0\t0\t=1", "l\tmany\t0\t=1", "l\t0\t0\t=cheap", "l\t0\t0\t=-1", "l\t0\t0\t#batch=1", "l\t0\t0\tfrom May\t=1",
	} {
		table := New(small + "openai/bad\t" + line + "\n")
		if _, ok := table.Find("", "bad"); ok || table.Check() == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}

// Every price of the table can be published, applies afterwards, and leaves nothing to publish.
func TestIncludedPricesApply(t *testing.T) {
	if err := Included.Check(); err != nil || Included.Len() < 1000 || len(embedded) > 768<<10 {
		t.Fatalf("%d models in %d bytes: %v", Included.Len(), len(embedded), err)
	}
	ms := Included.Date().UnixMilli()
	for l := range Included.All() {
		provider, model, _ := strings.Cut(l.Name, "/")
		names := rating.ModelNames{Provider: provider, Requested: model}
		missing := rating.NewBook(nil).Tariff(Included, names, ms).Unpublished()
		tariff := rating.NewBook(missing).Tariff(Included, names, ms)
		if len(missing) != len(l.Prices) || !tariff.Priced() || len(tariff.Unpublished()) > 0 {
			t.Errorf("%s: %d of %d prices are published as %s", l.Name, len(missing), len(l.Prices), tariff.Model)
		}
	}
}

func TestGuideNamesSourcesAndDate(t *testing.T) {
	page, err := os.ReadFile("../../docs/guide/billing.md")
	if err != nil {
		t.Fatal(err)
	}
	if want := Included.Sources() + ", as of " + Included.Date().Format(time.DateOnly); !strings.Contains(string(page), want) {
		t.Errorf("docs/guide/billing.md does not say %q", want)
	}
}
