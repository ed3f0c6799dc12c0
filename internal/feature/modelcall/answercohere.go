package modelcall

import "github.com/openclaw/clawd/internal/format/jsonlex"

// This file reads the usage of Cohere, which states what it bills apart from what the model has read.

// readMeta reads the member that has the usage of all calls but the chats of version 2.
func (a *Answer) readMeta(s *jsonlex.Scanner) {
	s.Object(func(name []byte) {
		if string(name) == "billed_units" {
			var t tokens
			a.readBilledUnits(s, &t)
			a.state(t.usage())
		}
	})
}

// readBilledUnits adds to the tokens. Cohere's input tokens exclude those of images.
func (a *Answer) readBilledUnits(s *jsonlex.Scanner, t *tokens) {
	s.Object(func(name []byte) {
		switch string(name) {
		case "search_units", "classifications":
			raise(s, &a.Queries)
		case "text_tokens":
			raise(s, &t.input)
		case "image_tokens":
			raise(s, &t.u.ImageInputTokens)
		case "pages":
			raise(s, &t.u.Images)
		default:
			t.readMember(s, name)
		}
	})
	t.input += t.u.ImageInputTokens
}

// readEnd reads the delta of the last event of a stream, which has the usage in place of generated text.
func (a *Answer) readEnd(delta jsonlex.Scanner) {
	delta.Object(func(name []byte) { a.ReadMember(&delta, name) })
	a.Generated = 0
	a.Finished, a.Last = true, true
}
