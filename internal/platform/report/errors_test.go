package report

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestEachCauseIsNamedOnce(t *testing.T) {
	t.Parallel()
	full := fmt.Errorf("storage: the store has failed: %w", errors.New("no space left on device"))
	for _, c := range []struct {
		errs []error
		want string
	}{
		{[]error{fmt.Errorf("flush: %w", full)}, "flush: storage: the store has failed: no space left on device"},
		{
			[]error{fmt.Errorf("flush: %w", full), nil, fmt.Errorf("last flush: %w", fmt.Errorf("the last changes are lost: %w", full)), fmt.Errorf("closing: %w", full), full},
			"flush: storage: the store has failed: no space left on device (last flush: the last changes are lost; closing)",
		},
		{[]error{errors.Join(io.EOF, io.ErrClosedPipe), io.EOF}, "EOF\nio: read/write on closed pipe"},
	} {
		err := JoinCauses(c.errs...)
		if err.Error() != c.want {
			t.Errorf("got  %q\nwant %q", err, c.want)
		}
		if !errors.Is(err, c.errs[len(c.errs)-1]) {
			t.Errorf("%v has lost an error", err)
		}
	}
	if err := JoinCauses(nil, nil); err != nil {
		t.Errorf("nothing became %v", err)
	}
}
