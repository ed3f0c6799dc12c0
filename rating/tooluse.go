package rating

import "fmt"

// MaxToolUse bounds each number of a ToolUse.
const MaxToolUse = 100_000_000

// MaxRuns bounds ToolUse.Runs.
const MaxRuns = 32

// Run is a part of the usage of a call that has a price of its own. With several Requests, it is the sum of runs of similar length.
type Run struct {
	Model string `json:"model,omitempty"` // "" = that of the call
	Usage
}

// ToolUse is what the tools that a provider runs have used in one call, beside searches of the web. A node estimates their fees.
type ToolUse struct {
	CodeSessions uint64 `json:"code_sessions,omitempty"`
	FileSearches uint64 `json:"file_searches,omitempty"`
	// Images counts only if the tokens of the tool for images are unknown.
	Images            uint64 `json:"images,omitempty"`
	ImageInputTokens  uint64 `json:"image_input_tokens,omitempty"`
	ImageOutputTokens uint64 `json:"image_output_tokens,omitempty"`
	// Other counts the tools whose use the answer does not show.
	Other uint64 `json:"other,omitempty"`
	// Runs divide the usage of a call in which the provider has run models several times, as for an advisor or a batch. It is a pointer,
	// because released programs can compare two values.
	Runs *[]Run `json:"runs,omitempty"`
}

// ListRuns returns the runs, or nil.
func (t ToolUse) ListRuns() []Run {
	if t.Runs == nil {
		return nil
	}
	return *t.Runs
}

// Validate reports a number that is too large, or an invalid run, as a *FieldError.
func (t ToolUse) Validate() error {
	if max(t.CodeSessions, t.FileSearches, t.Images, t.ImageInputTokens, t.ImageOutputTokens, t.Other) > MaxToolUse {
		return fieldError("tools", fmt.Sprintf("must have numbers of at most %d", MaxToolUse))
	}
	for i, run := range t.ListRuns() {
		if i == MaxRuns || len(run.Model) > maxModelLen || run.Validate() != nil {
			return fieldError("tools.runs", fmt.Sprintf("must have at most %d elements, each with a valid model and usage", MaxRuns))
		}
	}
	return nil
}
