package api

import (
	"context"
	"net/http"
)

// takeTurn waits until a request may occupy a processor with so many bytes; see access.Turn. It does nothing for handlers outside a server.
func takeTurn(ctx context.Context, w http.ResponseWriter, bytes int) error {
	if rec := recorderOf(w); rec != nil {
		return rec.turn.Take(ctx, rec.caller, bytes)
	}
	return nil
}

// endTurn ends the turn of a request before its response.
func endTurn(w http.ResponseWriter) {
	if rec := recorderOf(w); rec != nil {
		rec.turn.End()
	}
}
