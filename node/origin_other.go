//go:build !linux

package node

import (
	"errors"
	"fmt"
	"os"
)

// identityOf returns what distinguishes a file from a copy on this system: nothing but its existence.
func identityOf(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	return fmt.Sprint(info.IsDir()), nil
}

// changeTimeOf reports that this platform cannot show that a file is untouched, so a node in a cluster always waits for a peer.
func changeTimeOf(string) (string, error) { return "", errors.ErrUnsupported }
