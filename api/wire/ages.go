package wire

// UsageAges says for how many days the nodes keep usage, in all tenants. In a request, 0 leaves an age as it is.
type UsageAges struct {
	// BillDays is the age of the daily sums of each agent and model.
	BillDays uint32 `json:"bill_days,omitempty"`
	// DetailDays is the age of their division by time of day, session and tag.
	DetailDays uint32 `json:"detail_days,omitempty"`
}

// UsageAgesRequest is the body of PUT /v1/usage/ages.
type UsageAgesRequest struct {
	UsageAges
	// AcceptDeletion must be set if the ages delete any usage at once.
	AcceptDeletion bool `json:"accept_deletion,omitempty"`
}

// ChangedUsageAges answers PUT /v1/usage/ages.
type ChangedUsageAges struct {
	UsageAges
	// Deletes describes in sentences what the ages delete at once.
	Deletes []string `json:"deletes"`
}
