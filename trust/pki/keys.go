package pki

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"redflag/api"
	"redflag/internal/base/durable"
)

const (
	pemCertificate = "CERTIFICATE"
	pemKey         = "PRIVATE KEY"
	// maxBundle is the largest number of certificates in a PEM bundle. A cluster
	// uses one, and two during a CA rotation.
	maxBundle = 16
)

// LoadOrCreateKey loads a private key (PKCS #8, PEM). If the file does not exist,
// it creates a key and stores it so that only the owner can read it, creating the
// directories above if needed. It refuses a file that others can read, because they may
// know the key. Only one process at a time may call it for a path.
func LoadOrCreateKey(path string) (ed25519.PrivateKey, error) {
	key, err := loadKey(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	_, key, err = ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("marshal key: %w", err)
	}
	data := pem.EncodeToMemory(&pem.Block{Type: pemKey, Bytes: der})
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("write key: %w", err)
	}
	if err := durable.WriteFile(path, data, 0o600); err != nil {
		return nil, fmt.Errorf("write key: %w", err)
	}
	return key, nil
}

func loadKey(path string) (ed25519.PrivateKey, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open key: %w", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("open key: %w", err)
	}
	// On Windows the mode is always 0666, and the access lists are not checked.
	if st.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows" {
		return nil, api.Errorf(api.CodeInvalid, "key file %s can be read by other users (mode %04o)", path, st.Mode().Perm()).
			WithHint("if nobody else has read it: chmod 600 %s; otherwise %s", path, replaceKey(path))
	}
	data, err := readBounded(f)
	if err != nil {
		return nil, fmt.Errorf("read key: %w", err)
	}
	block, _ := pem.Decode(data)
	if block == nil || block.Type != pemKey {
		return nil, fmt.Errorf("key file %s holds no PEM block %q", path, pemKey)
	}
	key, err := parseKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("key file %s: %w", path, err)
	}
	return key, nil
}

// replaceKey says how to replace the key of a member that others may have read. To delete
// the file is enough only before the enrolment: the cluster refuses another key for the same ID.
func replaceKey(path string) string {
	dir := filepath.Dir(path)
	id := Identity{}
	if text, err := readFile(filepath.Join(dir, certificateFile)); err == nil {
		if certs, err := parseCertificates(text); err == nil {
			id, _ = identityOfCert(certs[0])
		}
	}
	switch id.Role {
	case RoleAgent:
		return fmt.Sprintf("run redflag agents revoke %s, stop the agent, run redflag agent reset-identity --data-dir %s, and start it with a new --token",
			id.ID, filepath.Dir(dir))
	case RoleNode:
		return fmt.Sprintf("run redflag nodes remove %s --stolen, and start the node with a new --token and an empty --data-dir", id.ID)
	default:
		return "delete it: the next start makes another one"
	}
}

// parseKey does not return the parser's error, which might contain parts of the
// key.
func parseKey(pkcs8 []byte) (ed25519.PrivateKey, error) {
	key, err := x509.ParsePKCS8PrivateKey(pkcs8)
	if err != nil {
		return nil, errors.New("the private key is not PKCS #8")
	}
	ed, ok := key.(ed25519.PrivateKey)
	if !ok {
		return nil, errors.New("the private key is not Ed25519")
	}
	return ed, nil
}

// parseCertificates parses 1 to maxBundle certificates. Other PEM blocks are an
// error; text between the blocks is ignored.
func parseCertificates(data []byte) ([]*x509.Certificate, error) {
	if len(data) > maxFile {
		return nil, fmt.Errorf("certificates have %d bytes, more than %d", len(data), maxFile)
	}
	var certs []*x509.Certificate
	for {
		block, rest := pem.Decode(data)
		if block == nil {
			break
		}
		if block.Type != pemCertificate || len(certs) == maxBundle {
			return nil, fmt.Errorf("want 1 to %d PEM blocks %q only", maxBundle, pemCertificate)
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("parse certificate: %w", err)
		}
		certs = append(certs, cert)
		data = rest
	}
	if len(certs) == 0 {
		return nil, errors.New("no certificate in PEM")
	}
	return certs, nil
}
