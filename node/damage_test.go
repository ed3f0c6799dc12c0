package node

import (
	"errors"
	"strings"
	"testing"

	"github.com/openclaw/clawd/storage"
)

// Pebble's error for damage that a read has found has a second line, and the store adds a third if it has failed meanwhile.
func TestDamageIsReportedInOneLine(t *testing.T) {
	cause := errors.Join(errors.New("000005.sst is damaged"), errors.New("<corruption detail carrier>"), storage.ErrCorrupt)
	for _, hasPeers := range []bool{false, true} {
		err := &DamageError{Dir: "data/store", Cause: cause, hasPeers: hasPeers}
		if text := err.Error(); !strings.HasPrefix(text, "000005.sst is damaged; ") || strings.Contains(text, "\n") || !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("got %q", text)
		}
	}
}
