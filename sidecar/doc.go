// Package sidecar is a reverse proxy that limits the calls of language models, in front of
// programs that do not know clawd. A program points its base URL at the proxy:
//
//	OPENAI_BASE_URL=http://127.0.0.1:8088/openai/v1
//
// Before a call, the proxy holds an estimate of its tokens. After the call, it settles the hold with
// the usage that the model reports, and bills it. Streams pass through without buffering; if the
// program leaves a stream, the proxy charges what was generated until then.
//
// A denial is a response with status 429 in the format of the provider. The model is not called.
//
// The proxy connects only to its configured upstreams. It does not log the provider's API key, and
// does not forward a key of clawd. A Limiter keeps the holds: package node has one for the proxy
// inside a node, and package standalone one that calls the API.
package sidecar
