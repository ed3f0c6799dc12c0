package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/openclaw/clawd/client"
)

func TestEveryCompletionBelongsToACommand(t *testing.T) {
	possible := make(map[string]bool)
	eachCommand(newCLI(nil, io.Discard, io.Discard).root(), func(cmd *cobra.Command) {
		parts := slices.Concat(placeholdersAt(cmd.Use, 0), placeholdersAt(cmd.Use, 1))
		cmd.Flags().VisitAll(func(f *pflag.Flag) { parts = append(parts, "--"+f.Name) })
		words := commandWords(cmd)
		for _, part := range parts {
			for n := range len(words) + 1 {
				possible[strings.Join(append(words[:n:n], part), " ")] = true
			}
		}
	})
	for _, key := range slices.Concat(slices.Collect(maps.Keys(namedByNode)), slices.Collect(maps.Keys(fixedWords))) {
		if !possible[key] {
			t.Errorf("no command has %s", key)
		}
	}
}

func TestPlaceholdersOfAUsageLine(t *testing.T) {
	for use, want := range map[string][3]string{
		"assign AGENT POLICY":                    {"AGENT", "POLICY", ""},
		"move MEMBER... TEAM":                    {"MEMBER", "MEMBER TEAM", "MEMBER TEAM"},
		"off [POLICY...]":                        {"POLICY", "POLICY", "POLICY"},
		"apply -f FILE":                          {"", "", ""},
		"import --from envoy FILE...":            {"FILE", "FILE", "FILE"},
		"run --budget AMOUNT/PERIOD -- PROGRAM…": {"PROGRAM", "PROGRAM", "PROGRAM"},
	} {
		for index := range want {
			if got := strings.Join(placeholdersAt(use, index), " "); got != want[index] {
				t.Errorf("%s: argument %d is %q, want %q", use, index, got, want[index])
			}
		}
	}
}

func TestCompletionGivesUpOnASilentNode(t *testing.T) {
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer silent.Close()
	// Without its own deadline, the completion would outlast the test.
	if got := printed(t, "__complete", "budget", "reset", "--timeout=24h", "--addr", silent.URL, ""); got != ":4\n" {
		t.Errorf("got %q, want no offer", got)
	}
}

func TestAPartOfTheNamesDoesNotChooseTheirBeginning(t *testing.T) {
	var stored []string
	for i := range 5 * completionPage {
		stored = append(stored, fmt.Sprintf("customer:%04d", i))
	}
	stored = append(stored, "user:$(id)", "user:1", "user:a\nb", "user:a b")
	list := func(_ context.Context, _ *client.Client, o client.ListOptions) (page []string, next string, _ error) {
		page = slices.DeleteFunc(withPrefix(stored, o.Prefix), func(name string) bool { return name <= o.After })
		if len(page) > o.Limit {
			return page[:o.Limit], page[o.Limit-1], nil
		}
		return page, "", nil
	}
	c := &cli{addr: defaultAddr}
	for typed, want := range map[string]string{"": "", "c": "customer:0", "customer:09": "customer:09", "u": "user:1"} {
		offers := c.askForNames(t.Context(), []nameSource{list}, typed)
		if got := sharedBeginning(offers); got != want || len(offers) == 0 {
			t.Errorf("%q gets %d offers that begin with %q, want %q", typed, len(offers), got, want)
		}
	}
}
