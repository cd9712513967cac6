package ceremony

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
	"github.com/ProtonMail/go-crypto/openpgp/clearsign"
	pgperrors "github.com/ProtonMail/go-crypto/openpgp/errors"
	"github.com/ProtonMail/go-crypto/openpgp/packet"

	"redflag/api"
	"redflag/internal/durable"
	"redflag/internal/sources/repomd"
)

// Source is a package source, and who has signed its index.
type Source struct {
	URL string `json:"url"`
	// Key is the fingerprint of the key, or "" if nobody has signed the index.
	Key string `json:"key,omitempty"`
	// Signer is the name in the key, if this machine has the key and the signature is right.
	// Machines check the signature in any case, with their own keys.
	Signer string `json:"signer,omitempty"`
	// Confirmed says that more than a node vouches for the index: Signer, or the source itself.
	Confirmed bool `json:"confirmed"`
}

// vendorKeyDirs are the folders in which Linux distributions keep the keys of package sources.
var vendorKeyDirs = []string{"/usr/share/keyrings", "/etc/apt/keyrings", "/etc/apt/trusted.gpg.d", "/etc/pki/rpm-gpg"}

// maxKeyFile is the largest file that is read as a key, in bytes.
const maxKeyFile = 1 << 20

// vendorKeys returns the keys of package sources that this machine has, and those in some files.
func vendorKeys(files []string) (openpgp.EntityList, error) {
	all := systemKeys()
	for _, file := range files {
		b, err := durable.ReadFile(file, maxKeyFile)
		if err != nil {
			return nil, api.Errorf(api.CodeInvalid, "read the keyring: %v", err)
		}
		keys, err := readKeys(b)
		if err != nil || len(keys) == 0 {
			return nil, api.Errorf(api.CodeInvalid, "%s has no OpenPGP key", file).WithHint("take the file that signed-by or gpgkey names on a machine")
		}
		all = append(all, keys...)
	}
	return all, nil
}

// systemKeys returns the keys in vendorKeyDirs. It leaves out files that are no keys.
func systemKeys() (all openpgp.EntityList) {
	for _, dir := range vendorKeyDirs {
		_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil {
				return nil //nolint:nilerr // a folder that is not there has no keys
			}
			info, err := os.Stat(path) // many are links
			if err != nil || !info.Mode().IsRegular() || info.Size() > maxKeyFile {
				return nil //nolint:nilerr // so has a broken link
			}
			b, err := os.ReadFile(path) //nolint:gosec // only root can write to these folders
			if err != nil {
				return nil //nolint:nilerr // or a file that only root may read
			}
			if found, err := readKeys(b); err == nil {
				all = append(all, found...)
			}
			return nil
		})
	}
	return all
}

func readKeys(b []byte) (openpgp.EntityList, error) {
	if bytes.HasPrefix(bytes.TrimSpace(b), []byte("-----BEGIN")) {
		return openpgp.ReadArmoredKeyRing(bytes.NewReader(b))
	}
	return openpgp.ReadKeyRing(bytes.NewReader(b))
}

// signerOf returns who has signed an index. It returns an error if the signature is wrong.
func (a *Approval) signerOf(index *api.FrozenIndex, keys openpgp.KeyRing) (Source, error) {
	out := Source{URL: index.Origins[0]}
	signed, err := a.read(index.Content)
	if err != nil {
		return out, err
	}
	signature := []byte(nil)
	if file := signatureOf(index); file != nil {
		if signature, err = a.read(*file); err != nil {
			return out, err
		}
	}
	if strings.HasSuffix(out.URL, "/InRelease") {
		block, rest := clearsign.Decode(signed)
		if block == nil || len(bytes.TrimSpace(rest)) > 0 || !bytes.HasPrefix(signed, []byte("-----BEGIN PGP SIGNED MESSAGE-----")) {
			return out, api.Errorf(api.CodeInvalid, "%s is not a signed index", out.URL)
		}
		signed = block.Bytes
		if signature, err = io.ReadAll(block.ArmoredSignature.Body); err != nil {
			return out, fmt.Errorf("%s: %w", out.URL, err)
		}
	}
	if len(signature) == 0 {
		return out, nil
	}
	if out.Key, out.Signer, err = check(keys, signed, signature); err != nil {
		return out, api.Errorf(api.CodeInvalid, "the signature of %s is wrong: %v", out.URL, err).
			WithHint("try another node with --server; if that has the same file, ask the vendor")
	}
	return out, nil
}

// signatureOf returns the file with the signature of an index, or nil if the index has none or
// contains it.
func signatureOf(index *api.FrozenIndex) *api.Content {
	if index.Signature != nil || !strings.HasSuffix(index.Origins[0], repomd.IndexPath) {
		return index.Signature
	}
	i := slices.IndexFunc(index.Lists, func(c api.Content) bool {
		return len(c.Origins) > 0 && strings.HasSuffix(c.Origins[0], repomd.IndexPath+".asc")
	})
	if i < 0 {
		return nil
	}
	return &index.Lists[i]
}

func (a *Approval) read(c api.Content) ([]byte, error) {
	r, err := a.open(c)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// check verifies a signature with the first key that keys has. Without any it only tells the
// fingerprint of the last one.
func check(keys openpgp.KeyRing, signed, signature []byte) (key, signer string, err error) {
	if bytes.HasPrefix(bytes.TrimSpace(signature), []byte("-----BEGIN")) {
		block, err := armor.Decode(bytes.NewReader(signature))
		if err != nil {
			return "", "", err
		}
		if signature, err = io.ReadAll(block.Body); err != nil {
			return "", "", err
		}
	}
	packets, known := packet.NewReader(bytes.NewReader(signature)), false
	for {
		p, err := packets.Next()
		if err != nil {
			break
		}
		s, ok := p.(*packet.Signature)
		if !ok || s.IssuerKeyId == nil {
			continue
		}
		if key = hex.EncodeToString(s.IssuerFingerprint); key == "" {
			key = fmt.Sprintf("%016x", *s.IssuerKeyId)
		}
		known = known || len(keys.KeysById(*s.IssuerKeyId)) > 0
	}
	if key == "" {
		return "", "", fmt.Errorf("it names no key")
	}
	if !known {
		return strings.ToUpper(key), "", nil
	}
	entity, err := openpgp.CheckDetachedSignature(keys, bytes.NewReader(signed), bytes.NewReader(signature), nil)
	if errors.Is(err, pgperrors.ErrKeyExpired) || errors.Is(err, pgperrors.ErrSignatureExpired) {
		return strings.ToUpper(key), "", nil // machines may have a prolonged key, and the rehearsal tells
	}
	if err != nil {
		return "", "", err
	}
	key = hex.EncodeToString(entity.PrimaryKey.Fingerprint)
	for name := range entity.Identities {
		signer = max(signer, name)
	}
	return strings.ToUpper(key), signer, nil
}
