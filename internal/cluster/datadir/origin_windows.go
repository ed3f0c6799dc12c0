package datadir

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/windows"
)

// identityOf returns the number of a file on its volume, which a copy does not share.
func identityOf(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	var info windows.ByHandleFileInformation
	err = windows.GetFileInformationByHandle(windows.Handle(f.Fd()), &info)
	return fmt.Sprintf("%d/%d", info.FileIndexHigh, info.FileIndexLow), errors.Join(err, f.Close())
}

// changeTimeOf reports that this platform cannot show that a file is untouched, so a node in a cluster always waits for a peer.
func changeTimeOf(string) (string, error) { return "", errors.ErrUnsupported }
