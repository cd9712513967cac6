package workaround

import (
	"fmt"
	"strings"
	"testing"

	"github.com/anacrolix/torrent"
	"github.com/anacrolix/torrent/bencode"
	pp "github.com/anacrolix/torrent/peer_protocol"
	"github.com/stretchr/testify/require"

	"redflag/p2p/infodict"
)

func nested(levels int) string { return strings.Repeat("l", levels) + strings.Repeat("e", levels) }

func TestLibraryDecodesAnyDepth(t *testing.T) {
	require.NoError(t, bencode.Unmarshal([]byte(nested(10000)), new(any)),
		"the decoder has limits now: delete SafeToDecode and Guard.hasInfoPart")
}

func TestGuardProtectsTheDecoder(t *testing.T) {
	const pieces = 1024 // an info dictionary of two parts
	layout := infodict.Layout{
		Length: pieces * infodict.MinPieceLength, PieceLength: infodict.MinPieceLength,
		Hashes: []byte(strings.Repeat("l", pieces*infodict.HashSize)),
	}
	info := string(layout.Encode())
	smaller := string(infodict.Layout{Length: 1, PieceLength: infodict.MinPieceLength, Hashes: layout.Hashes}.Encode())
	part := func(number, total int, data string) string {
		return fmt.Sprintf("d8:msg_typei1e5:piecei%de10:total_sizei%dee%s", number, total, data)
	}
	for name, c := range map[string]struct {
		number  pp.ExtensionNumber
		payload string
		allowed bool
	}{
		"a handshake":               {0, "d1:md11:ut_metadatai1eee", true},
		"a deep handshake":          {0, "d1:x" + nested(maxNesting) + "e", false},
		"a string beyond the end":   {0, "d1:v100000000:e", false},
		"a deep request":            {1, "d8:msg_typei0e5:piecei0e1:x" + nested(maxNesting) + "e", false},
		"the first part":            {1, part(0, len(info), info[:infoPart]), true},
		"the second part":           {1, part(1, len(info), info[infoPart:]), true},
		"a deep first part":         {1, part(0, len(info), "d1:x"+strings.Repeat("l", infoPart-4)), false},
		"a start that is skipped":   {1, part(0, len(info), info[:infoPart+200]), false},
		"hashes that end too early": {1, part(0, len(info), smaller[:infoPart]), false},
		"a part that is too short":  {1, part(0, len(info), info[:200]), false},
		"a long string at the end":  {1, part(1, len(info), info[infoPart:len(info)-13]+"134217727:xxx"), false},
		"a negative size":           {1, part(0, -1, info[:infoPart]), false},
	} {
		guard := NewGuard(layout.Length, layout.PieceLength, len(info))
		peer := new(torrent.PeerConn)
		guard.Add(peer)
		message := torrent.PeerConnReadExtensionMessageEvent{PeerConn: peer, ExtensionNumber: c.number, Payload: []byte(c.payload)}
		require.Equal(t, c.allowed, guard.AllowExtension(message), name)
	}
}

// FuzzSafeToDecode compares the outcome with what the library decodes.
func FuzzSafeToDecode(f *testing.F) {
	for _, seed := range []string{"d1:md11:ut_metadatai1eee", "l4:llllli-1eee", "9:short", "e", nested(maxNesting), nested(maxNesting + 1)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input string) {
		safe := SafeToDecode([]byte(input))
		decoder := bencode.NewDecoder(strings.NewReader(input))
		decoder.MaxStrLen = int64(len(input))
		var value any
		if decoder.Decode(&value) == nil {
			require.Equal(t, depthOf(value) <= maxNesting, safe)
		}
	})
}

func depthOf(value any) int {
	deepest := 0
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			deepest = max(deepest, depthOf(item))
		}
	case map[string]any:
		for _, item := range v {
			deepest = max(deepest, depthOf(item))
		}
	default:
		return 0
	}
	return deepest + 1
}
