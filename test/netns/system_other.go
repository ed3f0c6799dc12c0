//go:build !linux

package netns

import (
	"errors"
	"os"
)

// This file lets the tests on loopback, which share packages with those in namespaces, compile on other systems.

var errNeedsLinux = errors.New("netns: namespaces and their devices need Linux")

func unshareNetwork() error              { return errNeedsLinux }
func enterNetwork(*os.File) error        { return errNeedsLinux }
func openTUN() (*os.File, error)         { return nil, errNeedsLinux }
func mountTmpfs(int64) (*os.File, error) { return nil, errNeedsLinux }
