package boot

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"strings"
)

const (
	// luks2Magic begins the header of a disk with LUKS of version 2. Its JSON starts at luks2JSON.
	luks2Magic = "LUKS\xba\xbe\x00\x02"
	luks2JSON  = 4096
	// maxLUKSHeader is the size of the largest header, in bytes.
	maxLUKSHeader = 4 << 20
)

// token is a way to unlock a disk without a passphrase, which the disk's header names.
type token struct {
	Type string `json:"type"`
	PIN  bool   `json:"tpm2-pin"`
}

// tokensOf returns the tokens of a device as crypttab names it. known is false if the device cannot be read, or has the
// older header without tokens.
func (g GRUB) tokensOf(device string) (tokens []token, known bool) {
	if tag, value, tagged := strings.Cut(device, "="); tagged {
		device = "/dev/disk/by-" + strings.ToLower(tag) + "/" + strings.Trim(value, `"`)
	}
	f, err := os.Open(g.sys.Path(device))
	if err != nil {
		return nil, false
	}
	defer f.Close()
	return parseTokens(f)
}

func parseTokens(disk io.Reader) (tokens []token, known bool) {
	binary := make([]byte, luks2JSON)
	if _, err := io.ReadFull(disk, binary); err != nil || !bytes.HasPrefix(binary, []byte(luks2Magic)) {
		return nil, false
	}
	var header struct {
		Tokens map[string]token `json:"tokens"`
	}
	if json.NewDecoder(io.LimitReader(disk, maxLUKSHeader)).Decode(&header) != nil {
		return nil, false
	}
	for _, t := range header.Tokens {
		tokens = append(tokens, t)
	}
	return tokens, true
}
