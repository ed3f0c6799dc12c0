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

func TestAChatNeedNotWaitOftenToRevealTheSlots(t *testing.T) {
	for _, c := range []struct {
		name              string
		usualDelay        float64
		open, waits, want int
	}{
		{"far slower than usual", 0.1, 10, 1, 2},
		{"no usual delay", 0, 10, 2, 2},
		{"one wait may be chance", 0, 10, 1, 0},
		{"one end may be chance", 0, 3, 2, 0},
	} {
		var s Slots
		for range 2 { // A batch proves two slots, but no limit.
			s.Add(FirstByte{Served: 2, Open: 2, Delay: 1, Work: 1})
		}
		if c.usualDelay > 0 {
			s.Add(FirstByte{Served: 1, Open: 1, Delay: c.usualDelay, Work: 1, Light: true})
		}
		for range c.waits {
			s.Add(FirstByte{Served: 2, Open: c.open, Delay: 20, Work: 1, Light: true, FollowsEnd: true})
		}
		if s.Known() != c.want {
			t.Errorf("%s: %d slots, want %d", c.name, s.Known(), c.want)
		}
	}
}

func TestOneLateEndFeignsNoSlotToAChat(t *testing.T) {
	var s Slots
	for _, served := range []int{5, 4, 4} {
		s.Add(FirstByte{Served: served, Open: 17, Delay: 12, Work: 1, Light: true, FollowsEnd: true})
	}
	if s.Known() != 4 {
		t.Errorf("%d slots, want 4", s.Known())
	}
}
