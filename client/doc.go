// Package client calls a clawd node through its public REST API.
//
// A Client takes a list of addresses, of nodes or of a load balancer, and calls the first healthy one.
// It is safe for concurrent use, and keeps connections alive between calls. A program that opens
// holds calls Client.Close before it ends, so that no settlement is lost.
//
// # A denial is not an error
//
// Consume returns a Decision whether the tokens were granted or not, and an error only if there
// is no decision. Callers that prefer an error for a denial call Decision.Err, or test any
// error with errors.Is(err, ErrDenied).
//
// # Retries
//
// The client repeats a call only if the repetition cannot take effect twice: reads after a lost
// connection, a gateway error or an overloaded node, and any call whose connection was refused,
// because it never reached the node. If the response to a consume call is lost, the client does
// not repeat the call: nobody knows whether the node counted it, and the error says so. With an
// idempotency key (WithIdempotencyKey), the client repeats it, because the node then counts it
// once. Holds and their settlements are always repeated.
//
// # What the client does not do
//
// It caches nothing. If the node is unreachable, it returns an error instead of a decision: the
// caller decides whether to fail open or closed. It follows no redirects, so that the API key
// goes only to the addresses passed to New.
package client
