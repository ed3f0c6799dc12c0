package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/openclaw/clawd/test/marked"
)

// publish stores sections in the results file, and updates the page and its plots from it.
func publish(o options, done []section, progress io.Writer) error {
	known, err := readResults(o.results)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(o.plots, 0o755); err != nil {
		return err
	}
	for _, s := range done {
		if slices.ContainsFunc(parts, func(p part) bool { return p.name == s.Name && p.printed }) {
			continue
		}
		known[s.Name] = s
		for file, svg := range s.Plots {
			if err := os.WriteFile(filepath.Join(o.plots, file), []byte(svg), 0o644); err != nil {
				return err
			}
		}
	}
	if err := writePage(o.page, known); err != nil {
		return err
	}
	for marker, table := range readmeTables(known) {
		if err := marked.Rewrite(o.readme, marker, table); err != nil {
			return err
		}
	}
	for _, p := range parts {
		if i := slices.IndexFunc(done, func(s section) bool { return s.Name == p.name }); p.page != "" && i >= 0 {
			if err := marked.Rewrite(p.page, "bench:"+p.name, done[i].markdown()+"\n"); err != nil {
				return err
			}
		}
	}
	fmt.Fprintf(progress, "bench: wrote %s, its plots, the figures of %s, and %s\n", o.page, o.readme, o.results)
	return writeResults(o.results, known)
}

func readResults(file string) (map[string]section, error) {
	known := map[string]section{}
	text, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return known, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &known); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return known, nil
}

func writeResults(file string, known map[string]section) error {
	text, err := json.MarshalIndent(known, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(text, '\n'), 0o644)
}

// writePage rewrites the sections that have no page of their own.
func writePage(page string, known map[string]section) error {
	old, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	text := string(old)
	for _, p := range parts {
		s, ok := known[p.name]
		if !ok || p.page != "" {
			continue
		}
		if text, err = marked.Replace(text, "bench:"+p.name, s.markdown()+"\n"); err != nil {
			return fmt.Errorf("%s: %w", page, err)
		}
	}
	return os.WriteFile(page, []byte(text), 0o644)
}
