package verify

import (
	"testing"

	"github.com/openclaw/clawd/internal/cli/witness"
)

func TestAFailedNodeMayLoseACallThatOvertookItsFirstFailure(t *testing.T) {
	r := run{peers: []*peer{{name: "b"}}}
	r.book.Note(witness.Answer{Agent: "x", Node: "b", Tokens: 1, Sent: 10, Done: 50, Verdict: witness.Unknown})
	r.book.Note(witness.Answer{Agent: "x", Node: "b", Tokens: 2, Sent: 20, Done: 30, Verdict: witness.Admitted})
	r.book.Note(witness.Answer{Agent: "x", Node: "b", Tokens: 4, Sent: 60, Done: 70, Verdict: witness.Admitted})
	if got := r.allowedLoss("x"); got != 2 {
		t.Errorf("%d tokens may be lost, want 2", got)
	}
}
