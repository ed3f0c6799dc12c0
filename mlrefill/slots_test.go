package mlrefill

import "testing"

// The counts are those of the real Ollama with four slots, which began a burst out of its order.
func TestAReorderedBurstFeignsNoSlots(t *testing.T) {
	var s Slots
	for _, c := range [][2]int{{11, 12}, {4, 8}, {5, 7}, {11, 15}, {6, 11}, {7, 14}, {4, 5}, {3, 6}, {3, 13}} {
		s.Add(FirstByte{Served: c[0], Open: c[1], Delay: 2, Work: 1, Cold: true})
	}
	for _, served := range []int{4, 4, 4, 4, 4, 3, 3, 4, 3, 4, 4, 4, 4, 4, 3, 4} {
		s.Add(FirstByte{Served: served, Open: 17, Delay: 3, Work: 1})
	}
	if s.Known() != 4 {
		t.Errorf("%d slots, want 4", s.Known())
	}
}

func TestALimitStaysOnlyIfTheDelayFalls(t *testing.T) {
	for delay, want := range map[float64]int{0.3: 4, 3: 0} {
		var s Slots
		for range 2 * leastSigns {
			s.Add(FirstByte{Served: 4, Open: 16, Delay: 3, Work: 1})
		}
		if s.Known() != 4 {
			t.Fatalf("%d slots before the trial, want 4", s.Known())
		}
		for range trialCalls {
			s.Add(FirstByte{Served: 3, Open: s.Probe(), Delay: delay, Work: 1})
		}
		if s.Known() != want {
			t.Errorf("with a delay of %v s: %d slots, want %d", delay, s.Known(), want)
		}
	}
}
