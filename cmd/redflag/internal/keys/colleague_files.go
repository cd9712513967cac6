package keys

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/durable"
	"redflag/internal/base/textfile"
	"redflag/publish/ceremony"
)

// Two files travel when a colleague joins: the request to an admin, and the reply back. Neither has a secret.

const (
	requestKind = "request"
	replyKind   = "reply"
)

// joinFile is a request or a reply.
type joinFile struct {
	Kind      string             `json:"redflag_join"`
	Colleague ceremony.Colleague `json:"colleague"`

	// Only a reply has the rest.
	Cluster     string          `json:"cluster,omitempty"`
	Servers     []string        `json:"servers,omitempty"`
	Authorities string          `json:"authorities,omitempty"`
	Anchor      ceremony.Anchor `json:"trust,omitzero"`
}

// fingerprint is what two people compare. It covers all that is read from the file, and not the line ends, which mail
// programs change. A forger would have to match its 80 bits.
func (f *joinFile) fingerprint() string {
	content, _ := json.Marshal(f) // it has only texts, bytes and numbers
	sum := sha256.Sum256(content)
	return fmt.Sprintf("%x-%x-%x-%x-%x", sum[0:2], sum[2:4], sum[4:6], sum[6:8], sum[8:10])
}

// start is how a file of this kind begins.
func (f *joinFile) start() string { return "{\n  \"redflag_join\": \"" + f.Kind }

// mayWrite returns an error if path has a file of another kind.
func (f *joinFile) mayWrite(path string) error {
	return cli.MayReplace(path, "a "+f.Kind+" of redflag operator join", f.start())
}

func (f *joinFile) write(path string) error {
	if err := f.mayWrite(path); err != nil {
		return err
	}
	content, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	return durable.WriteFile(path, append(content, '\n'), 0o644)
}

// readJoinFile reads a file of a kind. from is the command that writes such files.
func readJoinFile(path, kind, from string) (*joinFile, error) {
	hint := "pass the file NAME." + kind + " that " + from + " has written"
	content, err := textfile.Read(path, textfile.MaxSize)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "cannot read the %s: %v", kind, err).WithHint("%s", hint)
	}
	var f joinFile
	err = json.Unmarshal(content, &f)
	complete := api.ValidID(f.Colleague.Name) && len(f.Colleague.Credential) == ed25519.PublicKeySize
	if err != nil || f.Kind != kind || !complete {
		return nil, api.Errorf(api.CodeInvalid, "%s is not a %s, or is damaged", path, kind).WithHint("%s", hint)
	}
	return &f, nil
}
