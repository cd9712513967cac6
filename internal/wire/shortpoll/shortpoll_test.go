package shortpoll

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestQueryCarriesTheGauges(t *testing.T) {
	for _, r := range []*api.Readiness{{}, {DiskFree: new(int64(3 << 40)), DiskTotal: new(int64(0)), LoadPercent: new(250), Battery: new(7)}} {
		name, gauges, err := ParseQuery(query(Name(1, 2), gaugesOf(r)) + ".of.a.later.version")
		require.NoError(t, err)
		require.True(t, Names(name, 1))
		require.False(t, Names(name, 2))
		require.Equal(t, r, gauges.In(&api.Readiness{Battery: new(100)}))
	}
	for _, bad := range []string{"", "name", "....", "NAME....", "name.-.1.1.1", "name.zzzzzzzzzzzzzzzz..."} {
		_, _, err := ParseQuery(bad)
		require.Equal(t, api.CodeInvalid, api.CodeOf(err), bad)
	}
}

func TestOnlyTimesAndLastingPartsAreNoNews(t *testing.T) {
	quiet := api.PollResponse{Nodes: []api.NodeAddr{{ID: "n1"}}, Index: 7, NextPoll: 1, Now: time.Now(), Commands: []api.Command{}}
	require.False(t, HasNews(&quiet))
	for _, news := range []api.PollResponse{{Commands: []api.Command{{}}}, {Settings: &api.AgentSettings{}}, {Trust: &api.TrustNews{}}, {WantsSeeding: true}} {
		require.True(t, HasNews(&news), "%+v", news)
	}
}

func scanOf(updates int) *api.Inventory {
	scan := &api.Inventory{}
	for i := range updates {
		name := fmt.Sprint("lib", i)
		scan.Updates = append(scan.Updates, api.PackageUpdate{Name: name, Arch: "amd64", Installed: "1.0", Candidate: "1.1", SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(name)))})
	}
	return scan
}

func TestScanTravelsAsItsDifference(t *testing.T) {
	yesterday := scanOf(120)
	dictionary := Dictionary(yesterday)
	slices.Reverse(yesterday.Updates)
	require.Equal(t, dictionary, Dictionary(yesterday), "a node may store the updates in another order")

	today, err := json.Marshal(scanOf(123))
	require.NoError(t, err)
	whole, err := pack(today, nil)
	require.NoError(t, err)
	difference, err := pack(today, dictionary)
	require.NoError(t, err)
	require.Less(t, len(difference), len(whole)/4)

	unpacked, err := Unpack(difference, dictionary, len(today))
	require.NoError(t, err)
	require.Equal(t, today, unpacked)
	_, err = Unpack(difference, Dictionary(scanOf(119)), len(today))
	require.Error(t, err, "with another scan")
	_, err = Unpack(whole, nil, len(today)-1)
	require.Error(t, err, "above the limit")
}

func TestOnlyTheHolderOfAPassSealsAndReads(t *testing.T) {
	pass, other := NewPass(), NewPass()
	rest, received := cutPass("name" + pass.Suffix())
	require.Equal(t, "name", rest)
	poll := received.sealPoll(7, "query")
	require.Equal(t, pass.ID, poll.Pass())
	require.NotContains(t, string(poll), "query")

	number, query, ok := pass.Open(poll)
	require.True(t, ok)
	require.Equal(t, uint32(7), number)
	require.Equal(t, "query", query)
	_, _, ok = other.Open(poll)
	require.False(t, ok)
	for i := range poll {
		changed := slices.Clone(poll)
		changed[i] ^= 1
		_, _, ok = pass.Open(changed)
		require.False(t, ok, "byte %d is changed", i)
	}

	answer := pass.Answer(poll, []byte("60000 1"))
	_, err := pass.aead().Open(nil, nil, answer, poll)
	require.NoError(t, err)
	_, err = pass.aead().Open(nil, nil, answer, received.sealPoll(8, "query"))
	require.Error(t, err, "an answer holds for one poll")
	_, _, ok = pass.Open(append(pass.ID[:], answer...))
	require.False(t, ok, "an answer is no poll")
}

func TestFramesSurviveAnySplit(t *testing.T) {
	for _, size := range []int{0, 1, 255} {
		var wire bytes.Buffer
		content := bytes.Repeat([]byte{'x'}, size)
		require.NoError(t, WriteFrame(&wire, content))
		_, err := ReadFrame(bytes.NewReader(wire.Bytes()[:wire.Len()-1]))
		require.Error(t, err)
		read, err := ReadFrame(iotest.OneByteReader(&wire))
		require.NoError(t, err)
		require.Equal(t, content, read)
	}
	require.Error(t, WriteFrame(&bytes.Buffer{}, make([]byte, 256)))
}

// FuzzForms gives the same bytes to all parsers of this package.
func FuzzForms(f *testing.F) {
	const limit = 1 << 10
	pass, stranger := NewPass(), NewPass()
	var frame bytes.Buffer
	require.NoError(f, WriteFrame(&frame, stranger.sealPoll(1, "name....")))
	packed, err := pack([]byte(`{"activity":"idle"}`), nil)
	require.NoError(f, err)
	for _, seed := range [][]byte{frame.Bytes(), packed, []byte("name.1.2.3.4"), []byte("60000 1800000000" + stranger.Suffix())} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if poll, err := ReadFrame(bytes.NewReader(b)); err == nil {
			_ = SealedPoll(poll).Pass()
			_, _, ok := pass.Open(poll)
			require.False(t, ok)
		}
		if name, gauges, err := ParseQuery(string(b)); err == nil {
			sameName, sameGauges, err := ParseQuery(query(name, gauges))
			require.NoError(t, err)
			require.Equal(t, name, sameName)
			require.Equal(t, gauges, sameGauges)
		}
		poll, _ := Unpack(b, nil, limit)
		require.LessOrEqual(t, len(poll), limit)
		unchanged, _ := cutPass(string(b))
		_ = parseUnchanged(unchanged, &api.PollResponse{})
	})
}
