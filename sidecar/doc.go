// Package sidecar is a reverse proxy that limits the calls of language models, in front of
// programs that do not know clawd. A program points its base URL at the proxy:
//
//	OPENAI_BASE_URL=http://127.0.0.1:8088/openai/v1
//
// Before a call, the proxy describes it to a node, which holds what it may cost. After the call, the
// proxy settles the hold with the usage that the model reports, and bills it. Streams pass through
// without buffering. A denial is a response in the format of the provider, and the model is not called.
//
// The path of a request selects a reader: OpenAI, Anthropic, Gemini, Bedrock or Ollama. A reader tells
// whether a route costs money, and what a request can cost at most. The proxy never takes what it cannot
// read for free: it marks the call, and a limit of money refuses it. sdk/vectors.json has the cases
// that the proxy and the SDKs must read alike.
//
// The proxy connects only to its configured upstreams, and to AWS for credentials. It does not log a
// provider's key, does not forward a key of clawd, and lends the credential of an upstream only to a
// caller with a key. A Limiter keeps the holds: package node has one for the proxy inside a node, and
// package standalone one that calls the API.
package sidecar
