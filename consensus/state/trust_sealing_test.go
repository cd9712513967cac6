package state

import (
	"encoding/pem"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// The state remembers which keys a stolen node could decrypt until all of them are replaced,
// also those that were about to be used.
func TestTheft(t *testing.T) {
	r := newRig(t)
	ca := func(name string) []byte {
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(name)})
	}
	both := func(a, b string) []byte { return append(ca(a), ca(b)...) }
	r.must(
		InitCluster{"c1", ca("first"), []byte("ca"), []byte("online"), []byte("pkix"), digest("operator"), nil, 0},
		PutNode{Node: api.Node{ID: "n3", Region: "eu", MeshAddr: "n3:7421", KeyID: hexDigest("n3")}},
		PutOnlineKey{Sealed: []byte("next"), Public: []byte("next pkix")},
		ChangeCA{Stage: api.CASpread, Authorities: both("first", "second"), SealedKey: []byte("ca"), SealedNext: []byte("ca 2")},
	)
	_, found := r.Theft("n3")
	require.False(t, found)
	since := r.now.Add(-time.Hour)
	r.must(RemoveNode{ID: "n3", Stolen: true, Since: since})
	left := func() []api.TheftKey {
		theft, found := r.Theft("n3")
		require.True(t, found)
		require.Equal(t, []api.Theft{theft}, r.Thefts())
		require.Equal(t, since, theft.Since)
		return theft.Left
	}
	require.Equal(t, []api.TheftKey{api.TheftSealingKey, api.TheftCA, api.TheftOnlineKey}, left())

	c, _ := r.Cluster()
	rotate := RotateSealingKey{
		ID: hexDigest("new"), CAVersion: c.CAVersion, SealedCAKey: []byte("a"), SealedNextCAKey: []byte("b"),
		OnlineKeyPublic: []byte("pkix"), SealedOnlineKey: []byte("c"), NextOnlineKeyPublic: []byte("next pkix"), SealedNextOnlineKey: []byte("d"),
	}
	lost := rotate
	lost.SealedNextCAKey = nil
	r.refuses(api.CodeInvalid, lost)
	late := rotate
	late.CAVersion--
	r.refuses(api.CodeConflict, late)
	r.must(rotate, rotate)
	require.Equal(t, []api.TheftKey{api.TheftCA, api.TheftOnlineKey}, left())
	late = rotate
	late.ID = hexDigest("another")
	r.refuses(api.CodeConflict, late)
	r.refuses(api.CodeConflict, PutOnlineKey{Sealed: []byte("x"), Public: []byte("x")})
	r.refuses(api.CodeConflict, ChangeCA{Version: c.CAVersion, Stage: api.CAReissue, Authorities: both("second", "first"), SealedKey: []byte("b")})

	step := func(stage api.CAStage, bundle []byte) {
		c, _ := r.Cluster()
		r.must(ChangeCA{Version: c.CAVersion, Stage: stage, Authorities: bundle, SealedKey: []byte("b"), SealingKey: rotate.ID})
	}
	step(api.CAReissue, both("second", "first"))
	step(api.CASteady, ca("second"))
	require.Contains(t, left(), api.TheftCA, "the thief had the key of the second CA too")
	step(api.CASpread, both("second", "third"))
	step(api.CAReissue, both("third", "second"))
	step(api.CASteady, ca("third"))
	r.must(PutTrust{Root: &Metadata{1, []byte("{}")}, OnlineKey: []byte("next pkix")})
	require.Equal(t, []api.TheftKey{api.TheftOnlineKey}, left())
	r.must(PutOnlineKey{Sealed: []byte("e"), Public: []byte("new pkix"), SealingKey: rotate.ID},
		PutTrust{Root: &Metadata{2, []byte("{}")}, OnlineKey: []byte("new pkix")})
	require.Empty(t, left())
}
