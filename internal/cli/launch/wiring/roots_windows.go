package wiring

import (
	"encoding/pem"
	"unsafe"

	"golang.org/x/sys/windows"
)

// systemRoots returns the roots in the certificate store of the user.
func systemRoots() []byte {
	store, err := windows.CertOpenSystemStore(0, windows.StringToUTF16Ptr("ROOT"))
	if err != nil {
		return nil
	}
	defer windows.CertCloseStore(store, 0) //nolint:errcheck // Nothing was written.
	var roots []byte
	var certificate *windows.CertContext
	for {
		if certificate, err = windows.CertEnumCertificatesInStore(store, certificate); err != nil {
			return roots
		}
		block := pem.Block{Type: "CERTIFICATE", Bytes: unsafe.Slice(certificate.EncodedCert, certificate.Length)}
		roots = append(roots, pem.EncodeToMemory(&block)...)
	}
}
