package pki

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/openclaw/clawd/internal/platform/atomicfile"
)

// Files are the paths of a certificate and its key.
type Files struct{ Cert, Key string }

// FilesOf returns the paths for a name in a directory.
func FilesOf(dir, name string) Files {
	return Files{filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key")}
}

// authorityName is the base name of the authority's files.
const authorityName = "ca"

// AuthorityFiles returns the paths of the authority in its directory.
func AuthorityFiles(dir string) Files { return FilesOf(dir, authorityName) }

const (
	dirMode  = 0o700
	certMode = 0o644
	keyMode  = 0o600
)

// Create writes a pair to new files. It creates the directory if necessary.
func (f Files) Create(p *Pair) error {
	for _, path := range []string{f.Cert, f.Key} {
		if _, err := os.Lstat(path); err == nil {
			return fmt.Errorf("%s already exists: move it away first", path)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := os.MkdirAll(filepath.Dir(f.Key), dirMode); err != nil {
		return err
	}
	return f.write(p, createFile)
}

// Replace replaces a pair. Each file changes atomically, the key first: a reader between the two changes finds a pair that
// does not match, and reads again.
func (f Files) Replace(p *Pair) error {
	return f.write(p, atomicfile.Write)
}

func (f Files) write(p *Pair, to func(path string, content []byte, mode os.FileMode) error) error {
	key, err := x509.MarshalPKCS8PrivateKey(p.Key)
	if err != nil {
		return err
	}
	if err := to(f.Key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), keyMode); err != nil {
		return err
	}
	return to(f.Cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Cert.Raw}), certMode)
}

func createFile(path string, content []byte, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}

// LoadAuthority reads the authority of a directory. It rejects a key that other users can read, because its holder can issue
// a certificate for any node.
func LoadAuthority(dir string) (*Authority, error) {
	f := AuthorityFiles(dir)
	info, err := os.Stat(f.Key)
	if err != nil {
		return nil, err
	}
	if runtime.GOOS != "windows" && info.Mode().Perm()&0o077 != 0 { // Windows has no such modes.
		return nil, fmt.Errorf("%s is readable by other users (mode %04o): run chmod 600, and replace the authority if somebody may have "+
			"copied the key", f.Key, info.Mode().Perm())
	}
	cert, err := ReadCert(f.Cert)
	if err != nil {
		return nil, err
	}
	key, err := readKey(f.Key)
	if err != nil {
		return nil, err
	}
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	if !cert.IsCA || !ok || !public.Equal(cert.PublicKey) {
		return nil, fmt.Errorf("%s and %s do not belong to the same authority", f.Cert, f.Key)
	}
	return &Authority{Pair{cert, key}}, nil
}

// LoadPair reads a certificate with its chain, and its key.
func LoadPair(cert, key string) (pair tls.Certificate, err error) {
	certPEM, err := ReadPEM(cert)
	if err != nil {
		return pair, err
	}
	keyPEM, err := ReadPEM(key)
	if err != nil {
		return pair, err
	}
	if pair, err = tls.X509KeyPair(certPEM, keyPEM); err != nil {
		return pair, fmt.Errorf("%s and %s: %w", cert, key, err)
	}
	return pair, nil
}

// ReadCert reads the first certificate of a PEM file.
func ReadCert(path string) (*x509.Certificate, error) {
	content, err := ReadPEM(path)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			c, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			return c, nil
		}
	}
	return nil, fmt.Errorf("%s contains no certificate", path)
}

func readKey(path string) (crypto.Signer, error) {
	content, err := ReadPEM(path)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(content)
	if block == nil {
		return nil, fmt.Errorf("%s contains no key", path)
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("%s contains a key that cannot sign", path)
	}
	return signer, nil
}
