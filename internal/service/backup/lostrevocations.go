package backup

// LostRevocations is the warning for an operator who starts a new cluster from a backup.
const LostRevocations = "API keys that were revoked or replaced after the backup work again, and later suspensions, removals and stops are lost: " +
	"repeat them before you admit callers; clawd key list shows the keys"
