package modelcall

import (
	"testing"
)

func TestTheCostThatOpenRouterStates(t *testing.T) {
	const own = `"cost_details":{"upstream_inference_cost":2}`
	for members, want := range map[string]string{
		`"cost":0.00012345678912`: "0.000123457 USD", `"cost":1.5e-5`: "0.000015 USD", `"cost":0`: "0 USD",
		`"cost":2,"is_byok":false,` + own: "2 USD", own + `,"cost":0.1,"is_byok":true`: "2.1 USD",
		`"cost":0.1,"is_byok":true`: "0 ", `"cost":-1`: "0 ", `"cost":1e99`: "0 ", `"cost":null`: "0 ", `"cost":{"total":1}`: "0 ",
	} {
		a := ParseAnswer([]byte(`{"usage":{` + members + `,"prompt_tokens":3}}`))
		if cost := a.Cost.Total(); cost.Amount.String()+" "+cost.Currency != want || a.Usage.InputTokens != 3 {
			t.Errorf("%s: %+v, want %s", members, cost, want)
		}
	}
}
