// Package holdstream is the connection over which a standalone sidecar opens and ends its holds: a WebSocket with one call or
// answer per line.
//
//	7 open:<idempotency key> support-bot {"tokens":600}
//	7 201 {"id":"…","allowed":true,…}
//	8 end <hold ID> {"tokens":120}
//	8 204
//
// The number relates an answer to its call, because answers can overtake each other. Names, bodies and statuses are those of
// the REST API. Concurrent calls share writes, and no call has HTTP headers, which is why a call costs a fraction of a request.
//
// The methods of a Conn and a Client may be called concurrently, except for Conn.Receive.
package holdstream
