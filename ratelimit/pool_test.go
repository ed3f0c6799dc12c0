package ratelimit

import (
	"errors"
	"strings"
	"testing"
)

func TestAPoolLearnsItsSlotsOnlyForAnUpstreamWithoutStatedOnes(t *testing.T) {
	if err := (Pool{Upstream: "api", LearnSlots: true}).Validate(); err != nil {
		t.Error(err)
	}
	for want, p := range map[string]Pool{
		"must be given with learn_slots": {LearnSlots: true},
		"does not go with max_calls":     {LearnSlots: true, Upstream: "api", MaxCalls: 6},
		"does not go with models":        {LearnSlots: true, Upstream: "api", Models: "gpt-5"},
	} {
		if err := p.Validate(); !errors.Is(err, ErrInvalidPool) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", p, err, want)
		}
	}
}
