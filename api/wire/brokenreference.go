package wire

// BrokenReference is a member that has lost its team, or an API key that has lost its member or its budget. Simultaneous changes on two
// nodes can cause that. The calls of its agents are denied until it is repaired.
type BrokenReference struct {
	// Name is that of the member, or the agents of the key.
	Name string `json:"name"`
	// Key is the ID of the API key, if the reference is that of a key.
	Key   string `json:"key,omitempty"`
	Cause string `json:"cause"`
	// Repair is a command of clawd that ends the denial.
	Repair string `json:"repair"`
}
