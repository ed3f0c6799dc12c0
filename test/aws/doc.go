// Package aws tests discovery and backups with real processes and without AWS: moto answers for EC2 and S3 and checks
// the signatures, and a server of the test provides the instance metadata. The instances have loopback addresses.
//
// moto is a Python package, which `make aws-test` installs. The package contains only tests.
package aws
