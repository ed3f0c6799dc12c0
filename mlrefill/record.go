package mlrefill

import "math"

// Record forecasts the demand of one agent. It takes at most 128 bytes, contains no pointers,
// and is updated only on access, so an idle agent costs nothing. Create it with NewRecord.
//
// The fields that a plan reads come first, so that they share a cache line.
type Record struct {
	mean, bound                  float32 // forecast for the current second: mean and P95 bound
	current                      float32 // requests of the current second so far
	sec                          int32   // the current second
	trust                        Trust
	windowStart                  int32                 // first second of the current window; may precede the record
	averages                     [averageCount]float32 // moving averages of requests a second
	last                         float32               // requests of the last complete second
	level, trend                 float32               // of Holt's method
	windowSum                    float32               // requests of the complete seconds of the current window
	windowMean                   float32               // forecast for the current window: mean a second
	secondRegrets, windowRegrets regrets               // of the experts
	windowForecasts              [experts]float32      // of the experts for the current window
	boundFactor, meanError       float32               // bound = mean + boundFactor·meanError
	age                          uint16                // complete seconds, saturating
	exceeded                     uint8                 // seconds of the window above the bound
}

// Learning rates and limits of the bound and of Hedge.
const (
	initialBoundFactor = 2
	maxBoundFactor     = 12
	errorGain          = 0.05 // weight of the latest error
	boundQuantile      = 0.95
	boundStep          = 0.1 // of boundFactor
	secondRate         = 0.25
	secondDecay        = 0.99
	windowRate         = 0.2
	windowDecay        = 0.95
	maxLoss            = 40  // of a second or window, in squared mean errors
	maxExtrapolation   = 4.0 // times the largest expert forecast
)

// NewRecord returns the record of an agent first seen at now. phase, from Jitter, is the second
// of a window at which it is recalibrated.
func NewRecord(m *Model, now int64, phase uint8) Record {
	sec := int32(now / second)
	r := Record{
		secondRegrets: m.secondRegrets, windowRegrets: m.windowRegrets, boundFactor: initialBoundFactor,
		sec: sec, windowStart: int32(phase) - m.windowLength,
	}
	r.windowStart += (sec - r.windowStart) / m.windowLength * m.windowLength
	return r
}

// Observe counts n offered requests at now. A time before the current second counts for the
// current second. For an invalid n it returns false, counts nothing, and the record falls back
// until its forecasts have proven themselves again.
func (r *Record) Observe(m *Model, now int64, n float64) bool {
	if !isValid(n) {
		r.trust.Distrust()
		return false
	}
	r.Advance(m, now)
	r.current += float32(n)
	return true
}

// Advance closes the seconds and windows before now.
func (r *Record) Advance(m *Model, now int64) {
	sec := int32(now / second)
	if sec <= r.sec {
		return
	}
	if sec-r.sec > maxIdle {
		r.reset(m, sec)
		return
	}
	r.closeSecond(m, float64(r.current))
	r.current = 0
	r.sec++
	r.closeWindow(m)
	for r.sec < sec {
		r.closeIdleSeconds(m, int(min(sec, r.windowStart+m.windowLength)-r.sec))
		r.closeWindow(m)
	}
}

// reset starts the series again after a long silence or a jump of the clock, but keeps what was
// learned about the experts.
func (r *Record) reset(m *Model, sec int32) {
	r.averages = [averageCount]float32{}
	r.last = 0
	r.level = 0
	r.trend = 0
	r.current = 0
	r.windowSum = 0
	r.mean = 0
	r.bound = 0
	r.windowMean = 0
	r.windowForecasts = [experts]float32{}
	r.windowStart += (sec - r.windowStart) / m.windowLength * m.windowLength
	r.sec = sec
	r.exceeded = 0
	r.age = 0
	r.forecastSecond(m)
}

// closeSecond ends the current second with y requests: it scores the forecast, updates the
// experts and forecasts the next second.
func (r *Record) closeSecond(m *Model, y float64) {
	r.scoreSecond(y)
	x := r.experts()
	if r.age > 0 {
		scale := secondRate / (float64(r.meanError)*float64(r.meanError)*2 + 1e-6)
		var loss [experts]float64
		for i, f := range x {
			v := (f - y) * (f - y) * scale
			if v > secondRate*maxLoss {
				v = secondRate * maxLoss
			}
			loss[i] = v
		}
		r.secondRegrets.update(&loss, secondDecay)
	}
	r.updateExperts(y)
	r.windowSum += float32(y)
	r.forecastSecond(m)
}

// scoreSecond scores the forecast of the current second.
func (r *Record) scoreSecond(y float64) {
	if r.age == 0 {
		r.meanError = float32(math.Sqrt(y)/2 + 0.1)
		return
	}
	f, u := float64(r.mean), float64(r.bound)
	if y > u {
		r.exceeded++
		r.boundFactor = min(r.boundFactor+boundStep*boundQuantile, maxBoundFactor)
	} else if r.boundFactor -= boundStep * (1 - boundQuantile); r.boundFactor < 0 {
		r.boundFactor = 0
	}
	gain := errorGain
	if r.age < 1/errorGain {
		gain = 1 / float64(r.age+1)
	}
	r.meanError += float32(gain * (math.Abs(y-f) - float64(r.meanError)))
}

func (r *Record) updateExperts(y float64) {
	updateAverages(&r.averages, float32(y), int(r.age))
	if r.age == 0 {
		r.level = float32(y)
	} else {
		was := float64(r.level)
		ahead := was + holtDamp*float64(r.trend)
		level := ahead + holtLevel*(y-ahead)
		r.trend = float32((1-holtTrend)*holtDamp*float64(r.trend) + holtTrend*(level-was))
		r.level = float32(level)
	}
	r.last = float32(y)
	if r.age < math.MaxUint16 {
		r.age++
	}
}

// closeIdleSeconds closes k empty seconds of one window at once. For y = 0, the loss of each
// average over these seconds is a geometric series.
func (r *Record) closeIdleSeconds(m *Model, k int) {
	if k <= 0 {
		return
	}
	r.closeSecond(m, 0)
	r.sec++
	if k--; k == 0 {
		return
	}
	x := r.experts()
	unit := float64(r.meanError)*float64(r.meanError)*2 + 1e-6
	var loss [experts]float64
	for i := range averageCount {
		d := averageDecay[i] * averageDecay[i]
		sq := x[1+i] * x[1+i] * (1 - math.Pow(d, float64(k))) / (1 - d)
		loss[1+i] = secondRate * min(sq/unit, maxLoss*float64(k))
	}
	loss[expertHolt] = secondRate * min(x[expertHolt]*x[expertHolt]/(unit*holtLevel), maxLoss*float64(k))
	r.secondRegrets.update(&loss, math.Pow(secondDecay, float64(k)))
	decayAverages(&r.averages, k, int(r.age))
	left := math.Pow(1-holtLevel, float64(k))
	r.level = r.level * float32(left)
	r.trend = 0
	r.last = 0
	r.boundFactor = float32(max(float64(r.boundFactor)-boundStep*(1-boundQuantile)*float64(k), 0))
	r.meanError *= float32(math.Pow(1-errorGain, float64(k)))
	r.age = uint16(min(int(r.age)+k, math.MaxUint16))
	r.sec += int32(k)
	r.forecastSecond(m)
}

// closeWindow recalibrates at the end of a window and forecasts the next one.
func (r *Record) closeWindow(m *Model) {
	n := m.windowLength
	if r.sec < r.windowStart+n {
		return
	}
	if int32(r.age) >= n { // the first, partial window is not scored
		r.scoreWindow(float64(r.windowSum)/float64(n), float64(n))
	}
	r.windowStart = r.sec
	r.windowSum = 0
	r.exceeded = 0
	x := r.experts()
	for i := range x {
		r.windowForecasts[i] = float32(x[i])
	}
	f := limitForecast(r.windowRegrets.weightedMean(&x), &x)
	f, _ = m.distorted(f, f)
	r.windowMean = float32(f)
}

func (r *Record) scoreWindow(y, n float64) {
	if ref := float64(r.trust.refErr); ref > 0 {
		var loss [experts]float64
		for i, f := range r.windowForecasts {
			d := (float64(f) - y) / (ref*1.25 + 1e-6)
			loss[i] = windowRate * min(d*d, maxLoss)
		}
		r.windowRegrets.update(&loss, windowDecay)
	}
	r.trust.Score(y, float64(r.windowMean), float64(r.windowForecasts[expertSlowest]), 1-float64(r.exceeded)/n,
		windowNoise(float64(r.meanError), n))
}

// windowNoise returns the random error of a window's mean over n seconds with mean error s.
func windowNoise(s, n float64) float64 { return s / math.Sqrt(n) }

// forecastSecond sets mean and bound of the second that begins.
func (r *Record) forecastSecond(m *Model) {
	x := r.experts()
	f := limitForecast(r.secondRegrets.weightedMean(&x), &x)
	u := max(f+float64(r.boundFactor)*float64(r.meanError), 0)
	f, u = m.distorted(f, u)
	if !isValid(f) || !isValid(u) {
		r.trust.Distrust()
		f, u = float64(r.averages[averageCount-1]), float64(r.averages[averageCount-1])
	}
	r.mean, r.bound = float32(f), float32(u)
}

// experts returns the experts' forecasts, which apply to the next second and to the next
// window.
func (r *Record) experts() (x [experts]float64) {
	x[expertLast] = float64(r.last)
	for i, e := range r.averages {
		x[1+i] = float64(e)
	}
	x[expertHolt] = max(float64(r.level)+holtDamp*float64(r.trend), 0)
	return x
}

// limitForecast limits a forecast to between 0 and maxExtrapolation times the largest expert
// forecast.
func limitForecast(f float64, x *[experts]float64) float64 {
	most := 0.0
	for _, v := range x {
		if v > most {
			most = v
		}
	}
	switch most *= maxExtrapolation; {
	case !(f > 0):
		return 0
	case f > most:
		return most
	}
	return f
}

// Forecast describes the expected demand in the current second and window.
type Forecast struct {
	Mean   float64 // requests a second
	Bound  float64 // P95 of the second
	Window float64 // mean a second over the current window
	Error  float64 // mean absolute error of Mean
}

// Forecast returns the forecast for the current second, which is that of the last Observe or
// Advance.
func (r *Record) Forecast() Forecast {
	return Forecast{Mean: float64(r.mean), Bound: float64(r.bound), Window: float64(r.windowMean), Error: float64(r.meanError)}
}

// Expected returns Mean and Bound of the Forecast.
func (r *Record) Expected() (mean, bound float64) { return float64(r.mean), float64(r.bound) }

// RecentRate returns the average of about the last minute, in requests a second. It is the forecast
// for requests that are too rare to show in a second.
func (r *Record) RecentRate() float64 { return float64(r.averages[averageCount-2]) }

// Trust reports whether the forecast may be used.
func (r *Record) Trust() *Trust { return &r.trust }

// Current returns the requests offered in the current second so far.
func (r *Record) Current() float64 { return float64(r.current) }

// Weights returns the experts' weights for a second and for a window, in this order: the last
// second, the four averages from fast to slow, Holt's trend.
func (r *Record) Weights() (quick, slow [experts]float64) {
	return r.secondRegrets.weights(), r.windowRegrets.weights()
}

// Damped returns how much a request of size n adds to demand. A retry (attempt > 0) adds
// nothing, since the first attempt already counted.
func Damped(n float64, attempt int) float64 {
	if attempt > 0 {
		return 0
	}
	return n
}

// Experts returns the experts' forecasts for the current second, in the order of Weights.
// Priors are trained on them.
func (r *Record) Experts() [experts]float64 { return r.experts() }
