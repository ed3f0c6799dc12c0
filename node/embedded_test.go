package node

import (
	"testing"

	"github.com/openclaw/clawd/test/virtual"
)

func TestAnEmbeddedNodeTunesTheGarbageCollectorOnlyOnRequest(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, headroom := range []int64{0, DefaultHeapHeadroom} {
			o := peered(t, "a")
			o.HeapHeadroom = headroom
			if got := open(t, o).options.HeapHeadroom; got != headroom {
				t.Errorf("the pacer gets a headroom of %d instead of %d", got, headroom)
			}
		}
	})
}
