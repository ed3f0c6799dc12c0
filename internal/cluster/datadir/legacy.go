package datadir

// originWithoutIdentity is the origin file of the releases up to 0.5.0 on macOS and Windows. The
// first start of a later release takes such a directory for the original.
const originWithoutIdentity = "false true\n"
