//go:build race

package readloop

const raceDetector = true
