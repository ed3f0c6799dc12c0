package peering

import (
	"errors"
	"testing"
)

func TestBoundedChecksCoverAllKeysInTurn(t *testing.T) {
	next := map[string]string{"": "a", "a": "b", "b": "c", "c": "d", "d": ""}
	var at cursor
	for i, check := range []struct{ failsAt, want string }{{"-", "ab"}, {"d", "c"}, {"-", "d"}, {"-", "ab"}} {
		compared := ""
		err := at.advance(2, func(after string) (string, error) {
			if next[after] == check.failsAt {
				return "", errors.New("the peer is silent")
			}
			compared += next[after]
			return next[after], nil
		})
		if compared != check.want {
			t.Errorf("check %d has compared %q (%v), want %q", i, compared, err, check.want)
		}
	}
}
