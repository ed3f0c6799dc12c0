package api

// DecidedWrite is a write of a Redis client that runs on the deciding node of Put.Key. Without a
// Program, it stores Put unless the key exists.
type DecidedWrite struct {
	Put Put
	// Program is a script, a transaction or a command, in a form that only the [ProgramRunner] reads.
	Program []byte
	// Keys are the keys that the program names. The deciding node first learns what the sender
	// knows of them.
	Keys []string
	// ReplyBytes is about the longest reply that the program may give.
	ReplyBytes int
	// Replicas is 1 for the write of a limiter, which goes on without most voters, and otherwise 0.
	Replicas Replicas
}

// DecidedOutcome is the result of a DecidedWrite. Err is ErrPrecondition if the key of a Put exists.
// After any error but ErrOutcomeUnknown, the write has had no effect.
type DecidedOutcome struct {
	Reply []byte // of a program
	Err   error
}

// ProgramRunner runs the program of a DecidedWrite in a transaction. The store commits that
// transaction only if commits is true, and returns the reply in both cases.
type ProgramRunner func(tenant string, program []byte, tx Transaction) (reply []byte, commits bool, err error)
