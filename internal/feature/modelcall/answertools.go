package modelcall

import (
	"cmp"

	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/rating"
)

// This file reads what the tools of a provider have used, where the usage of the answer does not state it.

// ToolCount is what one of OpenAI's responses shows of its tools.
type ToolCount struct {
	rating.ToolUse
	searches uint64
	// final reports that searches counts those of the whole response, and stated that the provider has counted them.
	final, stated bool
}

// Raise adds a later count. Each number is a total.
func (t *ToolCount) Raise(to *ToolCount) {
	t.CodeSessions = max(t.CodeSessions, to.CodeSessions)
	t.FileSearches = max(t.FileSearches, to.FileSearches)
	t.Images = max(t.Images, to.Images)
	t.ImageInputTokens = max(t.ImageInputTokens, to.ImageInputTokens)
	t.ImageOutputTokens = max(t.ImageOutputTokens, to.ImageOutputTokens)
	t.Other = max(t.Other, to.Other)
	t.Runs = cmp.Or(to.Runs, t.Runs)
	if to.stated || to.final && !t.stated {
		t.searches = to.searches
		t.final = true
		t.stated = to.stated
	}
}

// readOutput counts the calls of tools in the output of a response. OpenAI bills searches, but not the pages that the model opens.
func (t *ToolCount) readOutput(s *jsonlex.Scanner) {
	var seen ToolCount
	s.Array(func() {
		var kind, action []byte
		s.Object(func(name []byte) {
			switch string(name) {
			case "type":
				kind = s.Text()
			case "action":
				s.Object(func(name []byte) {
					if string(name) == "type" {
						action = s.Text()
					}
				})
			}
		})
		seen.final = true
		switch string(kind) {
		case "web_search_call":
			if string(action) != "open_page" && string(action) != "find_in_page" && string(action) != "find" {
				seen.searches++
			}
		case "code_interpreter_call":
			seen.CodeSessions = 1 // the calls of a response share a container
		case "file_search_call":
			seen.FileSearches++
		case "image_generation_call":
			seen.Images++
		}
	})
	t.Raise(&seen)
}

// readToolUsage reads the member tool_usage. The first event of a stream has it, too, with zeros.
func (t *ToolCount) readToolUsage(s *jsonlex.Scanner) {
	var stated ToolCount
	s.Object(func(tool []byte) {
		s.Object(func(name []byte) {
			switch string(tool) + "." + string(name) {
			case "web_search.num_requests":
				stated.searches = quantity(s)
				stated.stated = stated.searches > 0
			case "image_gen.input_tokens":
				stated.ImageInputTokens = min(quantity(s), rating.MaxToolUse)
			case "image_gen.output_tokens":
				stated.ImageOutputTokens = min(quantity(s), rating.MaxToolUse)
			}
		})
	})
	t.Raise(&stated)
}

// countQueries returns the searches that Gemini bills for a list of queries: those that are distinct and not empty.
func countQueries(s *jsonlex.Scanner) uint64 {
	distinct := make(map[string]bool)
	s.Array(func() {
		if query := s.Escaped(); len(query) > 0 {
			distinct[string(query)] = true
		}
	})
	return uint64(len(distinct))
}
