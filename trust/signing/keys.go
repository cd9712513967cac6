package signing

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/textfile"
	"redflag/trust/internal/tufsign"
)

// ErrKeysExist means that the directory has keys already. They are never replaced.
var ErrKeysExist = errors.New("keys exist already")

// ErrNoKeys means that a key or its metadata is missing.
var ErrNoKeys = errors.New("there are no signing keys (in a colleague's cluster, get your own with redflag operator join NAME; for a new cluster, run redflag keys init)")

// ErrPassphrase means that the passphrase is wrong for a key.
var ErrPassphrase = errors.New("the passphrase is wrong")

const (
	pemPrivate = "PRIVATE KEY" // PKCS #8
	pemPublic  = "PUBLIC KEY"  // PKIX

	plainExt   = ".pem"     // PKCS #8, not encrypted
	sealedExt  = ".age"     // the same, encrypted with a passphrase
	publicExt  = ".pub"     // the public key, readable without a passphrase
	commandExt = ".command" // the arguments of a program that signs, as a JSON list
	maxKeyFile = 64 << 10

	// defaultWork is age's own default cost per guess of a passphrase: 2^18 rounds
	// of scrypt, which take about a second and 256 MiB.
	defaultWork = 18
)

// Options configures how keys are created and opened.
type Options struct {
	// Passphrase is called once, when the passphrase is first needed. If it is nil,
	// new keys are not encrypted, and encrypted keys cannot be used. A byte order
	// mark is not part of a passphrase, and UTF-16 is converted.
	Passphrase func() (string, error)
	// Again is called for another passphrase after a wrong one, twice at most. It may be nil.
	Again func() (string, error)
	// Signers are keys outside of the directory, such as a hardware token (PKCS
	// #11) or a key service. They sign for the roles that the root metadata gives
	// them.
	Signers []crypto.Signer
	// WorkFactor is the base-2 logarithm of the cost of scrypt; 0 means the
	// default.
	WorkFactor int
}

// Key is a key that this machine can sign with.
type Key struct {
	ID     string           `json:"id"`   // the TUF key id
	Name   string           `json:"name"` // of its file; empty for a key from Options.Signers
	Sealed bool             `json:"sealed"`
	Public crypto.PublicKey `json:"-"`
	// Command means that a program signs for the key; see NewCommandKey.
	Command bool `json:"command,omitempty"`
}

// keyring is the directory of keys, with the keys from the options.
type keyring struct {
	dir    string
	opts   Options
	phrase string // cached after the first request
}

func newKeyring(dir string, opts Options) *keyring {
	return &keyring{dir: filepath.Join(dir, "keys"), opts: opts}
}

func (k *keyring) path(name, ext string) string { return filepath.Join(k.dir, name+ext) }

func (k *keyring) passphrase() (string, error) {
	if k.phrase != "" {
		return k.phrase, nil
	}
	if k.opts.Passphrase == nil {
		return "", api.Errorf(api.CodeInvalid, "the keys are encrypted and no passphrase was given").
			WithHint("run it in a terminal, or set REDFLAG_PASSPHRASE or --passphrase-file")
	}
	phrase, err := k.opts.Passphrase()
	if err != nil {
		return "", err
	}
	if phrase == "" {
		return "", api.Errorf(api.CodeInvalid, "the passphrase is empty")
	}
	k.phrase = phrase
	return phrase, nil
}

// keyExts are the extensions of the files that can sign.
var keyExts = []string{plainExt, sealedExt, commandExt}

// checkNew returns an error if a new key cannot have this name.
func (k *keyring) checkNew(name string) error {
	if err := api.CheckID("key name", name); err != nil {
		return err
	}
	for _, ext := range keyExts {
		if _, err := os.Lstat(k.path(name, ext)); err == nil {
			return fmt.Errorf("%s: %w", k.path(name, ext), ErrKeysExist)
		}
	}
	return nil
}

// create creates an Ed25519 key that only the owner can read.
func (k *keyring) create(name string) (crypto.Signer, error) {
	if err := k.checkNew(name); err != nil {
		return nil, err
	}
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make key %s: %w", name, err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("make key %s: %w", name, err)
	}
	public, err := MarshalPublicKey(key.Public())
	if err != nil {
		return nil, fmt.Errorf("make key %s: %w", name, err)
	}
	text, ext := pem.EncodeToMemory(&pem.Block{Type: pemPrivate, Bytes: private}), plainExt
	if k.opts.Passphrase != nil {
		ext = sealedExt
		if text, err = k.seal(text); err != nil {
			return nil, fmt.Errorf("encrypt key %s: %w", name, err)
		}
	}
	if err := durable.WriteFile(k.path(name, publicExt), public, 0o644); err != nil {
		return nil, fmt.Errorf("store key %s: %w", name, err)
	}
	if err := createFile(k.path(name, ext), text); err != nil {
		return nil, fmt.Errorf("store key %s: %w", name, err)
	}
	return key, nil
}

func (k *keyring) seal(plain []byte) ([]byte, error) {
	phrase, err := k.passphrase()
	if err != nil {
		return nil, err
	}
	to, err := age.NewScryptRecipient(textfile.Passphrase(phrase))
	if err != nil {
		return nil, err
	}
	work := k.opts.WorkFactor
	if work == 0 {
		work = defaultWork
	}
	to.SetWorkFactor(work)
	var out bytes.Buffer
	text := armor.NewWriter(&out)
	w, err := age.Encrypt(text, to)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(plain); err != nil {
		return nil, err
	}
	if err := errors.Join(w.Close(), text.Close()); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// passphraseTries is how many passphrases are tried for a key.
const passphraseTries = 3

func (k *keyring) open(sealed []byte) ([]byte, error) {
	phrase, err := k.passphrase()
	if err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		plain, err := decrypt(sealed, phrase)
		if !errors.Is(err, ErrPassphrase) || k.opts.Again == nil || try == passphraseTries {
			return plain, err
		}
		phrase, err = k.opts.Again()
		if err != nil {
			return nil, err
		}
		k.phrase = phrase
	}
}

func decrypt(sealed []byte, phrase string) ([]byte, error) {
	if phrase == "" {
		return nil, ErrPassphrase
	}
	for _, form := range textfile.Passphrases(phrase) {
		id, err := age.NewScryptIdentity(form)
		if err != nil {
			return nil, err
		}
		if r, err := age.Decrypt(armor.NewReader(bytes.NewReader(sealed)), id); err == nil {
			return io.ReadAll(io.LimitReader(r, maxKeyFile))
		}
	}
	return nil, ErrPassphrase // age's own error could contain parts of the key
}

// createFile writes a secret durably to a new file.
func createFile(path string, data []byte) error {
	f, err := durable.Create(path, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return durable.SyncDir(filepath.Dir(path))
}

// list returns the keys of the directory and of the options. It needs no
// passphrase.
func (k *keyring) list() ([]Key, error) {
	entries, err := os.ReadDir(k.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list keys: %w", err)
	}
	var keys []Key
	for _, e := range entries {
		ext := filepath.Ext(e.Name())
		if !slices.Contains(keyExts, ext) {
			continue
		}
		name := strings.TrimSuffix(e.Name(), ext)
		public, err := k.public(name, ext)
		if err != nil {
			return nil, fmt.Errorf("read key %s: %w", name, err)
		}
		id, err := tufsign.KeyID(public)
		if err != nil {
			return nil, fmt.Errorf("read key %s: %w", name, err)
		}
		keys = append(keys, Key{ID: id, Name: name, Sealed: ext == sealedExt, Command: ext == commandExt, Public: public})
	}
	for _, s := range k.opts.Signers {
		id, err := tufsign.KeyID(s.Public())
		if err != nil {
			return nil, err
		}
		keys = append(keys, Key{ID: id, Public: s.Public()})
	}
	return keys, nil
}

func (k *keyring) public(name, ext string) (crypto.PublicKey, error) {
	text, err := textfile.Read(k.path(name, publicExt), maxKeyFile)
	if err == nil {
		return ParsePublicKey(text)
	}
	if ext == plainExt {
		key, err := k.load(Key{Name: name})
		if err != nil {
			return nil, err
		}
		return key.Public(), nil
	}
	return nil, err
}

// load loads a private key from the directory.
func (k *keyring) load(key Key) (crypto.Signer, error) {
	ext := plainExt
	if key.Sealed {
		ext = sealedExt
	}
	path := k.path(key.Name, ext)
	text, err := textfile.Read(path, maxKeyFile)
	if err != nil {
		return nil, fmt.Errorf("read key: %w", err)
	}
	if key.Sealed {
		if text, err = k.open(text); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != pemPrivate {
		return nil, fmt.Errorf("read key: %s is not a PKCS #8 key in PEM", path)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read key: %s is not a PKCS #8 key", path)
	}
	signer, ok := parsed.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("read key: %s cannot sign", path)
	}
	return signer, nil
}

// signers returns the signers for those of the ids that this machine has. It opens
// no other key.
func (k *keyring) signers(ids []string) ([]crypto.Signer, error) {
	keys, err := k.list()
	if err != nil {
		return nil, err
	}
	var out []crypto.Signer
	for _, key := range keys {
		if !slices.Contains(ids, key.ID) {
			continue
		}
		s, err := k.signer(key)
		if err != nil {
			return nil, err
		}
		out = append(out, s)
	}
	return out, nil
}

func (k *keyring) signer(key Key) (crypto.Signer, error) {
	if key.Command {
		return k.loadCommand(key)
	}
	if key.Name != "" {
		return k.load(key)
	}
	for _, s := range k.opts.Signers {
		if id, err := tufsign.KeyID(s.Public()); err == nil && id == key.ID {
			return s, nil
		}
	}
	return nil, ErrNoKeys
}

// MarshalPublicKey returns a public key as PEM, to be sent to whoever adds it to
// the root metadata.
func MarshalPublicKey(public crypto.PublicKey) ([]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: pemPublic, Bytes: der}), nil
}

// ParsePublicKey parses the result of MarshalPublicKey, or the same in DER, as tokens export it.
func ParsePublicKey(text []byte) (crypto.PublicKey, error) {
	if public, err := x509.ParsePKIXPublicKey(text); err == nil {
		return public, nil
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != pemPublic {
		return nil, api.Errorf(api.CodeInvalid, "this is not a public key in PEM").WithHint("pass the .pub file next to the key")
	}
	public, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "this is not a PKIX public key")
	}
	return public, nil
}

// NewKey creates a key in a directory without metadata, for a person who is to
// receive a role. Only the public key has to be sent to the person who grants it.
func NewKey(dir, name string, opts Options) (Key, error) {
	ring := newKeyring(dir, opts)
	if err := os.MkdirAll(ring.dir, 0o700); err != nil {
		return Key{}, fmt.Errorf("make key: %w", err)
	}
	s, err := ring.create(name)
	if err != nil {
		return Key{}, err
	}
	id, err := tufsign.KeyID(s.Public())
	return Key{ID: id, Name: name, Sealed: opts.Passphrase != nil, Public: s.Public()}, err
}

// PublicKeyPath returns the path of the public key name in dir.
func PublicKeyPath(dir, name string) string { return newKeyring(dir, Options{}).path(name, publicExt) }
