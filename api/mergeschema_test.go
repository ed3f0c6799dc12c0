package api_test

import (
	"encoding/json"
	"testing"

	"github.com/openclaw/clawd/internal/core/antientropy"
)

func TestTheExampleOfMergeIsAPageThatFitsItsSchema(t *testing.T) {
	body := loadContract(t).doc.Paths.Value("/v1/merge").Post.RequestBody.Value.Content["application/json"]
	example, err := json.Marshal(body.Examples["seven_tokens"].Value.Value)
	if err != nil {
		t.Fatal(err)
	}
	page, err := antientropy.DecodePageJSON(example)
	if err != nil {
		t.Fatal(err)
	}
	page.Stable, page.Collected = 1, true
	encoded, err := page.JSON()
	if err != nil {
		t.Fatal(err)
	}
	var sent any
	if err := json.Unmarshal(encoded, &sent); err != nil {
		t.Fatal(err)
	}
	if err := body.Schema.Value.VisitJSON(sent); err != nil {
		t.Error(err)
	}
}
