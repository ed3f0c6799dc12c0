package client

import (
	"errors"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

func TestADenialStatesWhyTheAgentIsStopped(t *testing.T) {
	d := Decision{Decision: wire.Decision{Agent: "bot", Reason: "loops"}}
	if err := d.Err(); !errors.Is(err, ErrDenied) || !strings.HasSuffix(err.Error(), `"bot" is stopped: loops`) {
		t.Error(err)
	}
}
