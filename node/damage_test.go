package node

import (
	"errors"
	"fmt"
	"testing"

	"github.com/openclaw/clawd/storage"
)

// Pebble's error for damage that a read has found has a second line, and the store adds a third if it has failed meanwhile.
func TestDamageIsReportedInOneLineWithAllOtherCauses(t *testing.T) {
	damage := fmt.Errorf("000005.sst: %w", errors.Join(storage.ErrCorrupt, errors.New("<corruption detail carrier>")))
	cause := errors.Join(errors.New("cannot leave"), damage, fmt.Errorf("%w: %w", storage.ErrFailed, damage), errors.New("cannot unlock"))
	err := &DamageError{Cause: cause, Remedy: "restore"}
	const want = "cannot leave; 000005.sst: the data is corrupt; cannot unlock; restore"
	if err.Error() != want || !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("got %q, want %q", err, want)
	}
}
