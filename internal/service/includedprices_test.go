package service

import (
	"fmt"
	"testing"
)

func TestIncludedPricesLeaveTheCurrencyToTheOperator(t *testing.T) {
	u := newRestUser(t)
	event := func(id string) any {
		body := `{"event_id":"` + id + `","agent":"a","model":"gpt-4o","input_tokens":1000000,"consume":true}`
		return u.send(200, "POST usage", body)["total"]
	}
	if total := event("before"); total != nil {
		t.Errorf("without a limit of money, the event costs %v", total)
	}
	u.send(201, "PUT prices/other", `{"currency":"EUR","input_per_million":"1"}`)
	u.send(201, "PUT policies/a", `{"limits":[{"name":"spend","unit":"money","capacity":100,"window":{"unit":"month"}}]}`)
	if total := event("limited"); total != nil {
		t.Errorf("in euros, the event costs %v", total)
	}
}

func TestALimitOfMoneyPricesTheUsageOfAllAgents(t *testing.T) {
	u := newRestUser(t)
	u.send(201, "PUT policies/limited", `{"limits":[{"name":"spend","unit":"money","capacity":100,"window":{"unit":"month"}}]}`)
	for agent, model := range map[string]string{"limited": "gpt-4o", "other": "gpt-4.1"} {
		event := fmt.Sprintf(`{"event_id":%q,"agent":%[1]q,"model":%q,"input_tokens":1000000}`, agent, model)
		if total := u.send(200, "POST usage", event)["total"]; total == nil {
			t.Errorf("the usage of %s has no price", agent)
		}
	}
}

func TestAPriceInheritsByTheAPI(t *testing.T) {
	u := newRestUser(t)
	const discount = `{"currency":"USD","input_per_million":"2","output_per_million":"8"}`
	if stored := u.send(201, "PUT prices/gpt-4o", discount); stored["cached_input_per_million"] != "1" {
		t.Errorf("%v", stored)
	}
	u.send(400, "PUT prices/gpt-4o?inherit=false", discount)
	for _, step := range []struct{ amounts, cached string }{
		{`"input_per_million":"4"`, "2"},
		{`"input_per_million":"4","cached_input_per_million":"3"`, "3"},
		{`"input_per_million":"8","cached_input_per_million":"3"`, "3"},
	} {
		stored := u.send(200, "POST prices/gpt-4o/corrections", `{"reason":"typo","output_per_million":"8",`+step.amounts+`}`)
		if stored["cached_input_per_million"] != step.cached {
			t.Errorf("after %s: %v", step.amounts, stored)
		}
	}
}

// A client cannot mark its own price as included, and a correction leaves an included price with its variants.
func TestOnlyNodesSetTheSourceOfAPrice(t *testing.T) {
	u := newRestUser(t)
	if stored := u.send(201, "PUT prices/m", `{"currency":"USD","input_per_million":"1","source":"list"}`); stored["source"] != nil {
		t.Errorf("%v", stored)
	}
	u.send(200, "PUT usage/closing", `{"days":1,"included_prices":true}`)
	const event = `{"event_id":%q,"agent":"a","model":"gpt-4o","input_tokens":1000000,"service_tier":%q}`
	batch := u.send(200, "POST usage", fmt.Sprintf(event, "first", "batch"))["total"]
	from := u.send(200, "GET prices/gpt-4o", "")["effective_from"]
	u.send(200, "POST prices/gpt-4o/corrections", fmt.Sprintf(`{"reason":"discount","input_per_million":"77","effective_from":%q}`, from))
	for tier, want := range map[string]any{"default": "77", "batch": batch} {
		if got := u.send(200, "POST usage", fmt.Sprintf(event, tier, tier))["total"]; got != want || got == nil {
			t.Errorf("a call of the tier %s costs %v, want %v", tier, got, want)
		}
	}
}
