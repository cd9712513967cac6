package policy

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/wire/protocol"
	"redflag/trust"
	"redflag/trust/signing"
)

// Text is the file of a policy as its timer shows it to the cluster: the content of an api.SignedPolicy. It is for people
// and for the setup. No run ever carries it out.
type Text struct {
	// Root is the hash of the cluster's first root, and Policy the name of the policy. They keep a node from passing
	// the text off as another one.
	Root   string `json:"root"`
	Policy string `json:"policy"`
	// File is the name of the file, without its directory.
	File string `json:"file"`
	Text string `json:"text"`
	// Redacted says that Text lacks something which looked like a secret.
	Redacted bool `json:"redacted,omitempty"`
	// SignedAt is renewed daily, so an old time shows a timer that is off, or a node that keeps back a newer text.
	SignedAt time.Time `json:"signed_at"`
}

// maxContent limits an encoded Text, and leaves room for the signatures.
const maxContent = protocol.MaxSignedPolicy - 4<<10

// secretNote matches a comment that notes a secret, up to its value.
var secretNote = regexp.MustCompile(`(?im)(#.*?(?:pass(?:word|wd|phrase)|secret|token|\bpin)\w*[ \t]*[:=]).*$`)

// textOf returns the text of a policy without secrets, because every viewer can read it.
func textOf(p *Policy, repo *signing.Repository) Text {
	public := secretNote.ReplaceAllString(secreturl.Redact(p.Text), "$1")
	return Text{Root: trust.RootHash(repo.First()), Policy: p.Name, File: filepath.Base(p.File), Text: public, Redacted: public != p.Text}
}

// signText returns the signed text of a policy. That is last if it is recent and still right, so that it is no news.
func signText(p *Policy, repo *signing.Repository, last *api.SignedPolicy) (*api.SignedPolicy, error) {
	text := textOf(p, repo)
	if isCurrent(last, text, repo) {
		return last, nil
	}
	text.SignedAt = time.Now().UTC().Truncate(time.Second)
	content, err := json.Marshal(text)
	if err != nil {
		return nil, err
	}
	if len(content) > maxContent {
		return nil, fmt.Errorf("its file has more than %d kB", maxContent>>10)
	}
	role, err := roleOf(p.Name, repo.Targets())
	if err != nil {
		return nil, err
	}
	return repo.SignPolicy(role, content)
}

// isCurrent reports whether this machine's keys have signed a text today.
func isCurrent(signed *api.SignedPolicy, want Text, repo *signing.Repository) bool {
	have, signers, err := Verify(signed, want.Policy, repo)
	if err != nil || time.Since(have.SignedAt).Abs() >= reportEvery {
		return false
	}
	mine, _ := repo.Keys() // without them, signing says what is wrong
	isOwn := slices.ContainsFunc(mine, func(k signing.Key) bool { return slices.Contains(signers, k.ID) })
	want.SignedAt = have.SignedAt
	return isOwn && have == want
}

// ErrNoText means that the cluster has no text of a policy.
var ErrNoText = errors.New("its timer has not sent its file, because it has not run yet, cannot sign, or needs an upgrade")

// Unverified returns the text that a node claims, without any check of who has written it.
func Unverified(signed *api.SignedPolicy) (text Text, _ error) {
	if signed == nil {
		return text, ErrNoText
	}
	if len(signed.Content) > maxContent || json.Unmarshal(signed.Content, &text) != nil {
		return Text{}, errors.New("what the node has sent is not the text of a policy")
	}
	return text, nil
}

// Verify returns the text of the policy with a name, and the IDs of the keys that have signed it. It trusts only the
// metadata in repo: enough keys of the role for that policy's sets must have signed it for this cluster.
func Verify(signed *api.SignedPolicy, name string, repo *signing.Repository) (_ Text, signers []string, _ error) {
	text, err := Unverified(signed)
	if err != nil {
		return Text{}, nil, err
	}
	if _, err := trust.CheckTargets(repo.Root(), repo.Targets(), time.Now()); err != nil {
		return Text{}, nil, err
	}
	role, err := roleOf(name, repo.Targets())
	if err != nil {
		return Text{}, nil, err
	}
	signers, err = signersOf(signed, role, repo.Targets())
	switch {
	case err != nil:
	case len(signers) < max(role.Threshold, 1):
		err = fmt.Errorf("it is not signed by the role %s: the timer's key is revoked, or the text is forged", role.Role)
	case text.Root != trust.RootHash(repo.First()):
		err = errors.New("it is signed for another cluster")
	case text.Policy != name || !validName.MatchString(name):
		err = fmt.Errorf("it is the text of the policy %.80q", text.Policy)
	case text.File == "" || strings.HasPrefix(text.File, ".") || strings.ContainsAny(text.File, `/\`):
		err = fmt.Errorf("%.80q cannot be the name of its file", text.File)
	}
	if err != nil {
		return Text{}, nil, err
	}
	return text, signers, nil
}

// signersOf returns the keys of a role whose signatures are valid, sorted.
func signersOf(signed *api.SignedPolicy, role trust.Delegation, targets []byte) (ids []string, _ error) {
	parsed, err := trust.Parse[metadata.TargetsType](targets)
	if err != nil {
		return nil, err
	}
	for id, key := range parsed.Signed.Delegations.Keys {
		if slices.Contains(role.Keys, id) && verifies(key, signed.Message(), signed.Signatures[id]) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids, nil
}

func verifies(key *metadata.Key, message, signature []byte) bool {
	public, _ := key.ToPublicKey() // a key that cannot be read verifies nothing
	switch public := public.(type) {
	case ed25519.PublicKey:
		return len(public) == ed25519.PublicKeySize && ed25519.Verify(public, message, signature)
	case *ecdsa.PublicKey:
		digest := sha256.Sum256(message)
		return ecdsa.VerifyASN1(public, digest[:], signature)
	}
	return false
}
