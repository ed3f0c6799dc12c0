package main

import (
	"encoding/json"
	"fmt"
	"os"
)

// surge is the result file of make bench-surge.
type surge struct {
	Command string `json:"command"`
	Runs    []struct {
		Kind     string  `json:"kind"`
		Capacity float64 `json:"capacity"`
		P99      float64 `json:"p99_ms"`
		Offered  float64 `json:"offered"`
		Denied   float64 `json:"denied"`
		CPU      float64 `json:"cpu"`
	} `json:"runs"`
}

func readSurge() (s surge, err error) {
	text, err := os.ReadFile(surgeFile)
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return s, fmt.Errorf("%s: %w", surgeFile, err)
	}
	return s, nil
}
