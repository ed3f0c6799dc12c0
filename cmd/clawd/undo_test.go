package main

import (
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

func TestApplyWarnsOfChangesThatAreTooLargeToUndo(t *testing.T) {
	third := strings.Repeat("x", wire.MaxUndoBytes/3)
	changes := []change{{before: third, after: third}}
	if effects := beyondUndo(changes); len(effects) != 0 {
		t.Errorf("two thirds of the maximum have the effects %v", effects)
	}
	effects := beyondUndo(append(changes, change{before: third}, change{after: "one more"}))
	if len(effects) != 1 || !needsConsent(effects[0]) {
		t.Errorf("more than the maximum has the effects %v", effects)
	}
}
