package node

import "testing"

func TestAnEmbeddedNodeTunesTheGarbageCollectorOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for _, headroom := range []int64{0, DefaultHeapHeadroom} {
		o := peered(t, "a")
		o.HeapHeadroom = headroom
		if got := open(t, o).options.HeapHeadroom; got != headroom {
			t.Errorf("the pacer gets a headroom of %d instead of %d", got, headroom)
		}
	}
}
