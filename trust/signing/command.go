package signing

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/textfile"
	"redflag/trust/internal/tufsign"
)

const (
	// commandTime is how long a program may take to sign. A person may have to type a PIN and touch a token.
	commandTime = 5 * time.Minute
	// maxSignature is how many bytes of a program's output are kept. A signature has at most 72.
	maxSignature = 1 << 10

	commandHint = "it must read the 32 bytes of a SHA-256 from its input, and print only their ECDSA signature in DER"
)

// NewCommandKey adds a key to dir whose private half is elsewhere, such as in a hardware token. argv is a program
// with its arguments. It gets a SHA-256 on its standard input, and prints the signature in DER. It inherits the
// environment, the terminal and standard error. public must be an ECDSA P-256 key. The program signs once as a test.
// The terminal asks for a PIN before each signature if argv has "--pin env:NAME" and NAME is not set, or if it is
// pkcs11-tool without a PIN.
func NewCommandKey(dir, name string, public crypto.PublicKey, argv []string) (Key, error) {
	ring := newKeyring(dir, Options{})
	if err := ring.checkNew(name); err != nil {
		return Key{}, err
	}
	signer, err := newCommandSigner(name, public, argv)
	if err != nil {
		return Key{}, err
	}
	probe := sha256.Sum256([]byte("a test of the key " + rand.Text()))
	if _, err := signer.Sign(rand.Reader, probe[:], crypto.SHA256); err != nil {
		return Key{}, err
	}
	if err := ring.storeCommand(signer); err != nil {
		return Key{}, fmt.Errorf("store key %s: %w", name, err)
	}
	id, err := tufsign.KeyID(public)
	return Key{ID: id, Name: name, Command: true, Public: public}, err
}

func (k *keyring) storeCommand(s *commandSigner) error {
	public, err := MarshalPublicKey(s.public)
	if err != nil {
		return err
	}
	list, err := json.Marshal(s.argv)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(k.dir, 0o700); err != nil {
		return err
	}
	if err := durable.WriteFile(k.path(s.name, publicExt), public, 0o644); err != nil {
		return err
	}
	return durable.WriteFile(k.path(s.name, commandExt), append(list, '\n'), 0o600)
}

// loadCommand reads the command of a key. Whoever can write that file can run programs as the signer.
func (k *keyring) loadCommand(key Key) (crypto.Signer, error) {
	path := k.path(key.Name, commandExt)
	if info, err := os.Stat(path); err == nil && runtime.GOOS != "windows" && info.Mode().Perm()&0o022 != 0 {
		return nil, api.Errorf(api.CodeInvalid, "other users can change the command in %s", path).WithHint("read it, then: chmod 600 %s", path)
	}
	text, err := textfile.Read(path, maxKeyFile)
	if err != nil {
		return nil, fmt.Errorf("read key: %w", err)
	}
	argv, ok := parseCommand(text)
	if !ok {
		return nil, api.Errorf(api.CodeInvalid, "%s is not a list of arguments", path).WithHint(`write it as JSON: ["program", "argument"]`)
	}
	return newCommandSigner(key.Name, key.Public, argv)
}

func parseCommand(text []byte) (argv []string, ok bool) {
	err := json.Unmarshal(text, &argv)
	return argv, err == nil && len(argv) > 0
}

// commandSigner is a crypto.Signer that runs a program.
type commandSigner struct {
	name   string
	public *ecdsa.PublicKey
	argv   []string
}

func newCommandSigner(name string, public crypto.PublicKey, argv []string) (*commandSigner, error) {
	key, ok := public.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return nil, api.Errorf(api.CodeInvalid, "the public key of %s is not an ECDSA key on the curve P-256", name).
			WithHint("create such a key in the token; other names of the curve are prime256v1 and secp256r1")
	}
	if len(argv) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "the command of key %s is empty", name).WithHint("name a program: %s", commandHint)
	}
	return &commandSigner{name, key, argv}, nil
}

// Public implements crypto.Signer.
func (s *commandSigner) Public() crypto.PublicKey { return s.public }

// Sign implements crypto.Signer. Its errors leave out the arguments, which may have a PIN.
func (s *commandSigner) Sign(_ io.Reader, digest []byte, _ crypto.SignerOpts) ([]byte, error) {
	args, env, err := withPIN(s.argv, s.askPIN)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTime)
	defer cancel()
	var signature firstBytes
	cmd := exec.CommandContext(ctx, s.argv[0], args...)
	cmd.Env = env
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = bytes.NewReader(digest), &signature, os.Stderr, time.Second
	if err := cmd.Run(); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "key %s: %s has not signed: %v", s.name, s.argv[0], err).WithHint("check that the program is installed, and that it has its token and its PIN")
	}
	if !ecdsa.VerifyASN1(s.public, digest, signature) {
		return nil, api.Errorf(api.CodeInvalid, "key %s: what %s has printed is no signature of that key", s.name, s.argv[0]).WithHint("check which key it uses; %s", commandHint)
	}
	return signature, nil
}

// firstBytes keeps the first maxSignature bytes that are written to it.
type firstBytes []byte

// Write implements io.Writer.
func (b *firstBytes) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxSignature-len(*b))]...)
	return len(p), nil
}
