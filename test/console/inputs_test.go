//go:build system

package console

import (
	"os/exec"
	"testing"
)

// The modules that read forms and write exports need no browser.
func TestInputs(t *testing.T) {
	if out, err := exec.CommandContext(t.Context(), "node", "--test", "browser/inputs.test.mjs").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
