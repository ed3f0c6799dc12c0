package main

import (
	"compress/gzip"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
)

// read returns the calls of the seconds in which a trace has exactly one.
func read(path string) (calls []call, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	z, err := gzip.NewReader(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	rows := csv.NewReader(z)
	if head, err := rows.Read(); err != nil || len(head) != 4 || head[1] != "requests" {
		return nil, fmt.Errorf("%s: want the columns second, requests, context_tokens, generated_tokens", path)
	}
	for {
		row, err := rows.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		var n [3]int64
		for i := range n {
			if n[i], err = strconv.ParseInt(row[i+1], 10, 64); err != nil || n[i] < 0 {
				return nil, fmt.Errorf("%s: %q is no number of tokens", path, row[i+1])
			}
		}
		if n[0] == 1 {
			calls = append(calls, call{n[1], n[2]})
		}
	}
	if len(calls) == 0 {
		return nil, fmt.Errorf("%s: no second has exactly one call", path)
	}
	return calls, nil
}
