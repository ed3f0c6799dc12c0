package replay

import (
	"testing"
)

// The tests in this file check the limits stated in docs/guide/pools.md with the committed
// traces and generated loads.

func TestSurgeOnOneNode(t *testing.T) {
	for _, few := range []bool{false, true} {
		l := generated(t, World{Name: "surge", Few: few})
		r := played(t, l, Options{Capacity: 2800, MaxDelay: surgeDelay})
		if r.ThrottleRate > 0.0195 || r.P99 > 125 || r.OverloadShare != 0 {
			t.Error("want at most 1.95 %, 125 ms, no overload")
		}
		if r.ProtectedThrottledRate > 0.0005 {
			t.Error("want at most 0.05 % of the demand within shares throttled")
		}
		if r := played(t, l, Options{Capacity: 3200, MaxDelay: surgeDelay}); r.ThrottleRate > 0.0005 || r.OverloadShare != 0 {
			t.Error("the capacity suffices: want at most 0.05 % throttled")
		}
		s := played(t, l, Options{Capacity: 2800, MaxDelay: surgeDelay, Policy: Static})
		if s.ThrottleRate < 0.036 || s.ThrottleRate > 0.048 || s.P99 < 150 {
			t.Error("the static policy is tuned to 4.2 % and must build up a queue")
		}
	}
}

func TestGapToIdeal(t *testing.T) {
	loads := []*Load{msmall(t), conv(t), recorded(t, "azure_llm_2023_code_1s.csv.gz")}
	for _, w := range []string{"steady", "burst", "daily", "stop", "flash"} {
		loads = append(loads, generated(t, World{Name: w}))
	}
	for _, l := range loads {
		o := Options{Capacity: l.Quantile(0.97)}
		r := played(t, l, o)
		if g := gap(t, r, l, o); g > 0.1 || r.OverloadShare != 0 {
			t.Errorf("%s: gap %.3f pp, overload %.2f %%, want at most 0.1 and 0", l.Name, g, 100*r.OverloadShare)
		}
		if r.ProtectedThrottledRate > 0.0005 {
			t.Errorf("%s: %.3f %% of the demand within shares throttled", l.Name, 100*r.ProtectedThrottledRate)
		}
	}
}

func TestTightTrace(t *testing.T) {
	l := msmall(t)
	o := Options{Capacity: 1.02 * l.Mean()}
	r := played(t, l, o)
	if g := gap(t, r, l, o); g > 0.1 || r.OverloadShare != 0 || r.ProtectedThrottledRate > 0.0005 {
		t.Errorf("gap %.3f pp", g)
	}
}

// Compares five nodes that exchange state every second with a single node that has the whole
// pool.
func TestFiveNodes(t *testing.T) {
	type scene struct {
		l *Load
		o Options
	}
	var scenes []scene
	for _, s := range []struct {
		w World
		g float64
	}{
		{World{Name: "surge"}, 2800},
		{World{Name: "surge", Few: true}, 2800},
		{World{Name: "surge", Few: true}, 3200},
		{World{Name: "pulses", Few: true}, 2400},
	} {
		scenes = append(scenes, scene{generated(t, s.w), Options{Capacity: s.g, MaxDelay: surgeDelay}})
	}
	m := msmall(t)
	m.Seconds = m.Seconds[:1800]
	c := conv(t).ByChance(20, 1)
	c.Seconds = c.Seconds[:1800]
	scenes = append(scenes, scene{m, Options{Capacity: m.Quantile(0.97)}}, scene{c, Options{Capacity: c.Quantile(0.97)}})
	mean, equal := 0.0, 0.0
	for _, s := range scenes {
		s.o.Seed = 3
		central := played(t, s.l, s.o)
		s.o.Nodes = 5
		r := played(t, s.l, s.o)
		if r.OverloadShare != 0 {
			t.Errorf("%s: overload", s.l.Name)
		}
		mean += 100 * (r.ThrottleRate - central.ThrottleRate) / float64(len(scenes))
		s.o.Parts = PartsEqual
		equal += 100 * (played(t, s.l, s.o).ThrottleRate - central.ThrottleRate) / float64(len(scenes))
	}
	t.Logf("gap to one pool %.2f pp by forecast, %.2f pp in equal parts", mean, equal)
	if mean > 0.1 || mean > equal/4 {
		t.Error("want at most 0.1 pp, and far less than equal parts")
	}
}

func TestBrownout(t *testing.T) {
	for _, s := range []struct {
		w World
		g float64
	}{{World{Name: "steady"}, 1600}, {World{Name: "surge", Few: true}, 2400}} {
		o := Options{Capacity: s.g, MaxDelay: surgeDelay, Brownouts: []Brownout{{100, 160, 0.4}}}
		r := played(t, generated(t, s.w), o)
		if r.OverloadShare > 0.035 || r.Errors != 0 || r.P99 > 210 {
			t.Error("want at most 3.5 % overload, no errors, 210 ms")
		}
		o.NoFeedback = true
		if blind := played(t, generated(t, s.w), o); blind.OverloadShare < 0.1 {
			t.Error("feedback makes no difference, so this scenario tests nothing")
		}
	}
}

func TestOverestimatedCapacity(t *testing.T) {
	m := msmall(t)
	m.Seconds = m.Seconds[:1800]
	few := generated(t, World{Name: "surge", Few: true})
	for _, k := range []float64{1.5, 3} {
		for _, s := range []struct {
			l *Load
			o Options
		}{
			{few, Options{Capacity: 2400, MaxDelay: surgeDelay}},
			{few, Options{Capacity: 800, MaxDelay: surgeDelay}},
			{m, Options{Capacity: m.Mean()}},
		} {
			s.o.Believed = k * s.o.Capacity
			if r := played(t, s.l, s.o); r.OverloadShare > 0.02 {
				t.Errorf("%s, configured %v×: overload %.2f %%, want at most 2 %%", s.l.Name, k, 100*r.OverloadShare)
			}
		}
	}
}

// Half an hour of recorded demand exceeds the real capacity, but not the configured one. The model must distinguish a
// permanent queue from a slow downstream.
func TestOverestimatedCapacityForHalfAnHour(t *testing.T) {
	for _, s := range []struct {
		from  int
		g, k  float64
		seeds []uint64
	}{
		{0, 92, 3, []uint64{2, 5}},
		{3000, 75, 3, []uint64{0}},
		{0, 97, 3, []uint64{0, 1, 3, 6}},
		{0, 92, 1.5, []uint64{0, 4}},
		// An estimate that is a few percent too high can keep the queue at its limit.
		{3600, 77, 3, []uint64{0}},
		{0, 91, 3, []uint64{0}},
		{3000, 85, 3, []uint64{1}},
		// Here a queue is easily mistaken for varying latency.
		{1800, 91, 2, []uint64{5}},
	} {
		m := msmall(t)
		m.Seconds = m.Seconds[s.from:min(s.from+1800, len(m.Seconds))]
		for _, seed := range s.seeds {
			if r := played(t, m, Options{Capacity: s.g, Believed: s.k * s.g, Seed: seed}); r.OverloadShare > 0.02 {
				t.Errorf("from second %d, configured %v×, seed %d: overload %.2f %%, want at most 2 %%", s.from, s.k, seed, 100*r.OverloadShare)
			}
		}
	}
}

func TestBrokenModel(t *testing.T) {
	m := msmall(t)
	m.Seconds = m.Seconds[:600]
	few := generated(t, World{Name: "surge", Few: true})
	for _, s := range []struct {
		l *Load
		o Options
	}{
		{few, Options{Capacity: 2800, MaxDelay: surgeDelay}},
		{m, Options{Capacity: 1.02 * m.Mean()}},
	} {
		healthy := played(t, s.l, s.o)
		for _, fault := range Faults() {
			s.o.Fault = fault
			if r := played(t, s.l, s.o); 100*(r.ThrottleRate-healthy.ThrottleRate) > 0.1 {
				t.Errorf("%s, model %s: %.3f pp more throttled", s.l.Name, fault, 100*(r.ThrottleRate-healthy.ThrottleRate))
			}
		}
	}
	// Without a pool: compare with buckets of the same capacity without a model.
	o := Options{Capacity: 2800, MaxDelay: surgeDelay, Policy: Split}
	static := played(t, few, o)
	o.Policy = Forecast
	for _, fault := range append(Faults(), "") {
		o.Fault = fault
		if r := played(t, few, o); r.ThrottleRate > static.ThrottleRate {
			t.Errorf("model %s: %.3f %% throttled, without a model %.3f %%", fault, 100*r.ThrottleRate, 100*static.ThrottleRate)
		}
	}
}

// One agent requests five times as much as all others, in bursts that disturb forecasts. It
// gets only spare capacity, and agents within their share are not affected.
func TestAdversaryGainsOnlySpare(t *testing.T) {
	l := generated(t, World{Name: "adversary"})
	for _, nodes := range []int{1, 5} {
		o := Options{Capacity: 1300, MaxDelay: surgeDelay, Nodes: nodes}.withDefaults()
		r, honest, bad := tally(t, l, &o)
		t.Logf("%d nodes: of the honest %.3f %% throttled, within shares %.3f %%; the adversary got %.0f a second", nodes,
			100*honest.throttled(), 100*r.ProtectedThrottledRate, float64(bad.admitted)/float64(len(l.Seconds)))
		bound := 0.0005
		if nodes > 1 {
			bound = 0.015 // a part follows its node's demand a second late
		}
		if r.ProtectedThrottledRate > bound {
			t.Errorf("%d nodes: %.3f %% of the demand within shares was throttled", nodes, 100*r.ProtectedThrottledRate)
		}
		// The demand of small agents varies and occasionally exceeds their share.
		if honest.throttled() > 0.02 {
			t.Errorf("%d nodes: %.3f %% of the honest demand was throttled", nodes, 100*honest.throttled())
		}
		spare := o.Capacity*float64(len(l.Seconds)) - float64(honest.admitted)
		if float64(bad.admitted) > spare {
			t.Errorf("the adversary got %d, spare was %.0f", bad.admitted, spare)
		}
	}
}

type sum struct{ offered, admitted int64 }

func (s sum) throttled() float64 { return ratio(float64(s.offered-s.admitted), float64(s.offered)) }

// tally replays a load and counts the last agent separately.
func tally(t *testing.T, l *Load, o *Options) (r Result, others, last sum) {
	t.Helper()
	if err := o.validate(); err != nil {
		t.Fatal(err)
	}
	e := newEngine(l, o)
	e.observe = func(agent int32, _, _ int64, ok bool) {
		s := &others
		if int(agent) == len(l.Agents)-1 {
			s = &last
		}
		s.offered++
		if ok {
			s.admitted++
		}
	}
	e.run()
	return e.stats.result(e.down, ForecastScore{}), others, last
}

func TestForecastsOfTraces(t *testing.T) {
	log1, log30, n := 0.0, 0.0, 0
	for _, l := range []*Load{msmall(t), conv(t)} {
		r := played(t, l, Options{Capacity: l.Quantile(0.97), Policy: Ideal})
		t.Logf("rRMSE %.3f at 1 s, %.3f at 30 s, coverage %.3f", r.ForecastRRMSE1s, r.ForecastRRMSE30s, r.P95Coverage)
		if r.ForecastRRMSE1s > 0.77 || r.P95Coverage < 0.93 || r.P95Coverage > 0.97 {
			t.Error("want at most 0.77 at 1 s, and 0.93 to 0.97")
		}
		log1, log30, n = log1+r.ForecastRRMSE1s, log30+r.ForecastRRMSE30s, n+1
	}
	if r := played(t, msmall(t), Options{Capacity: 100, Policy: Ideal}); r.ForecastRRMSE30s > 0.83 {
		t.Errorf("rRMSE %.3f at 30 s, want at most 0.83", r.ForecastRRMSE30s)
	}
}
