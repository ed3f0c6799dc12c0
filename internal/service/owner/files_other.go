//go:build !unix

package owner

import "io/fs"

// ownedByUs reports whether a file belongs to the user that runs this process. Where
// files have no such owner, the rights of the directory decide.
func ownedByUs(fs.FileInfo) bool { return true }

// openToOthers reports whether other users may use a file. The mode of a file does not show that here.
func openToOthers(fs.FileInfo) bool { return false }
