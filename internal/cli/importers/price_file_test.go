package importers

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
)

func pricesOf(text string) (*PriceFile, error) {
	return ReadPrices("standard input", []byte(text))
}

func TestReadPrices(t *testing.T) {
	for text, want := range map[string]int{
		"- {model: a, input_per_million: 0.1}\n- {model: b, per_request: 0}":                                      2,
		`{"prices":[{"model":"a","currency":"EUR","input_per_million":"0.1"}],"next":"a"}`:                        1,
		"model: a\noutput_per_million: 2.50\neffective_from: 2030-01-31T12:00:00Z\n---\nmodel: b\nper_request: 1": 2,
		"{model: a, tiers: {output: [{up_to: 1e6, price: 15}, {price: 12}]}}":                                     1,
	} {
		f, err := pricesOf(text)
		if err != nil || len(f.Prices) != want {
			t.Errorf("%s\n%+v, %v; want %d", text, f, err, want)
		}
	}
	f, err := pricesOf("model: '*'\ninput_per_million: 0.000000001")
	if err != nil || f.Prices[0].InputPerMillion != 1 || f.Prices[0].Currency != "USD" {
		t.Errorf("%+v %v", f, err)
	}
	for text, want := range map[string]string{
		"": "has no price",
		"- model: a\n  per_request: 1\n- model: b": `standard input:3: "b" has no amount`,
		"{model: a, per_request: }":                "per_request has no value",
		"{model: a, per_request: '1,5'}":           "per_request",
		"{model: a, per_request: 1, cost: 2}":      "cost",
		"{per_request: 1}":                         "model",
		"- a":                                      "want a price such as",
		"[":                                        "standard input",
	} {
		if _, err := pricesOf(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: %v, want %q", text, err, want)
		}
	}
}

// amountsText lists the amounts of prices: model, input, cached, output, reasoning, request.
func amountsText(f *PriceFile) string {
	var all []string
	for _, p := range f.Prices {
		all = append(all, strings.Join([]string{
			p.Model, p.Currency, p.InputPerMillion.String(), optional(p.CachedInputPerMillion), p.OutputPerMillion.String(),
			optional(p.ReasoningPerMillion), p.PerRequest.String(),
		}, " "))
	}
	return strings.Join(all, "; ")
}

// All forms of a price list have the same prices per million tokens.
func TestPriceLists(t *testing.T) {
	const want = "gpt-4o USD 2.5 1.25 10 - 0"
	for name, text := range map[string]string{
		"LiteLLM": `{"sample_spec":{"input_cost_per_token":0.0,"mode":"one of"},
			"gpt-4o":{"input_cost_per_token":2.5e-06,"output_cost_per_token":1e-05,"cache_read_input_token_cost":1.25e-06,"litellm_provider":"openai","mode":"chat"},
			"painter":{"output_cost_per_pixel":0.04,"litellm_provider":"x"}}`,
		"fields of the API":      "model,input_per_million,output_per_million,cached_input_per_million\ngpt-4o,2.50,10,1.25\n",
		"spreadsheet":            "Price list;;;\nModel;Output ($/1M tokens);Input ($/1M tokens);Cached input ($/1M tokens)\ngpt-4o;$10,00;$2,50;$1,25\n",
		"per thousand":           "model\tinput per 1K tokens\toutput per 1K tokens\tcached input per 1K tokens\ngpt-4o\t0.0025\t0.01\t0.00125\n",
		"per token, quoted":      "\"model\",\"input_cost_per_token\",\"output_cost_per_token\",\"cache_read_cost_per_token\"\n\"gpt-4o\",\"0.0000025\",\"0.00001\",\"1.25e-6\"\n",
		"with a byte order mark": "\ufeffmodel,currency,input_per_million,output_per_million,cached_input_per_million\ngpt-4o,usd,2.5,10,1.25\n",
	} {
		f, err := pricesOf(text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if got := amountsText(f); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	for text, want := range map[string]string{
		"model,input price\na,1\n":                             "does not say whether its prices are for one token, a thousand or a million",
		"model,context\na,1\n":                                 "no column has prices",
		"price,input_per_million\na,1\n":                       "no column model",
		"model,input_per_million\na,1\nb,x\n":                  `standard input:3: input_per_million is "x": want a number`,
		"model,input_per_million,output_per_million\na,,5\n":   `standard input:2: input_per_million of "a" is empty: write 0 if it is free`,
		"model,input_per_million\na,1\nTotal,1\n":              `standard input:3: "Total" is not a model`,
		"model,input_per_million\nzo\xeb,1\n":                  "not UTF-8",
		"model,cached_per_million\na,\n":                       `standard input:2: "a" has no amount`,
		`{"a":{"input_cost_per_token":"cheap","mode":"chat"}}`: `input_cost_per_token of "a" is "cheap"`,
	} {
		if _, err := pricesOf(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// LiteLLM's prices for a part of the usage become prices of their own. Those for some calls replace the
// price of the model, so they have all of its amounts.
func TestPartialPrices(t *testing.T) {
	f, err := pricesOf(`{"m":{"litellm_provider":"x","input_cost_per_token":2e-06,"output_cost_per_token":1e-05,"cache_read_input_token_cost":1e-06,
		"cache_creation_input_token_cost":2.5e-06,"input_cost_per_token_batches":1e-06,"output_cost_per_token_priority":2e-05,
		"input_cost_per_token_above_200k_tokens":4e-06,"input_cost_per_token_above_200k_tokens_priority":8e-06,
		"input_cost_per_audio_token":3e-05,"output_cost_per_pixel":1}}`)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"m USD 2 1 10 - 0", "m#above-200000 USD 4 1 10 - 0", "m#audio USD 30 1 10 - 0", "m#batch USD 1 1 10 - 0", "m#cache-write USD 2.5 - 0 - 0",
		"m#priority USD 2 1 20 - 0", "m#priority#above-200000 USD 8 1 20 - 0",
	}
	if got := amountsText(f); got != strings.Join(want, "; ") {
		t.Errorf("got  %s\nwant %s", got, strings.Join(want, "; "))
	}
	if len(f.Notes) != 1 || f.Notes[0] != "output_cost_per_pixel of 1 models is not imported" {
		t.Errorf("%q", f.Notes)
	}
}

func TestNestedPricesOfLiteLLM(t *testing.T) {
	f, err := pricesOf(`{"m":{"litellm_provider":"x","off_peak_pricing":{"input_cost_per_token":1e-07},
		"cache_creation_input_token_cost_above_1hr":8e-06,"search_context_cost_per_query":{"search_context_size_medium":0.01},
		"tiered_pricing":[{"range":[0,32000.0],"input_cost_per_token":1e-06,"output_cost_per_token":5e-06},
			{"range":[32000.0,128000.0],"input_cost_per_token":2e-06,"output_cost_per_token":9e-06}]}}`)
	if err != nil {
		t.Fatal(err)
	}
	want := "m USD 1 - 5 - 0; m#above-32000 USD 2 - 9 - 0; m#cache-write-1h USD 8 - 0 - 0; m#search USD 0 - 0 - 0.01"
	if got := amountsText(f); got != want || len(f.Notes) != 1 || f.Notes[0] != "off_peak_pricing of 1 models is not imported" {
		t.Errorf("%s, %q", got, f.Notes)
	}
}

func TestPricesOfUnits(t *testing.T) {
	f, err := pricesOf(`{"ear":{"input_cost_per_second":0.0001,"output_cost_per_second":0.0},"m":{"input_cost_per_token":2e-06,"input_cost_per_request":1,"output_cost_per_image":0.04}}`)
	if err != nil {
		t.Fatal(err)
	}
	if got := amountsText(f); got != "ear USD 0 - 0 - 0; ear#second USD 0 - 0 - 0.0001; m USD 2 - 0 - 1; m#image USD 0 - 0 - 0.04" {
		t.Error(got)
	}
}

func TestPricesOfCharactersAreNotRounded(t *testing.T) {
	f, err := pricesOf(`{"voice":{"input_cost_per_character":1.875e-08}}`)
	if err != nil || len(f.Notes) > 0 {
		t.Fatal(f, err)
	}
	charge, err := f.Prices[1].Rate(rating.Usage{Requests: 2_000_000}, rating.Usage{})
	if err != nil || charge.Total.String() != "0.0375" {
		t.Errorf("two million characters cost %+v, %v", charge, err)
	}
}

func TestScaledMoney(t *testing.T) {
	for text, want := range map[string]string{
		"2.5e-06": "2.5", "0.0000029999900000000002": "2.99999", "1.063829787E-7": "0.106382979", "0": "0", "1e-40": "error", "-1": "error", "1e99": "error", "1e999999999": "error",
	} {
		m, _, err := scaledMoney(text, 1_000_000, 1)
		if got := m.String(); err == nil && got != want || err != nil && want != "error" {
			t.Errorf("%s is %s, %v; want %s", text, got, err, want)
		}
	}
}

func optional(amount *client.Money) string {
	if amount == nil {
		return "-"
	}
	return amount.String()
}

func TestAnImportNamesEachPriceFieldThatItOmits(t *testing.T) {
	f, err := pricesOf(`{"m":{"litellm_provider":"x","input_cost_per_token":2e-06,"cache_creation_input_token_cost_above_12hr":5e-06,
		"a_cost":1,"b_cost":1,"c_cost":1,"d_cost":1,"e_price":1,"f_multiplier":1.1,"provider_specific_entry":{"fast":6}}}`)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := amountsText(f), "m USD 2 - 0 - 0; m#cache-write-1h USD 5 - 0 - 0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if len(f.Notes) != 7 || f.Notes[5] != "f_multiplier of 1 models is not imported" {
		t.Errorf("%q", f.Notes)
	}
}
