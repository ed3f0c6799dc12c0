//go:build !race

package readloop

const raceDetector = false
