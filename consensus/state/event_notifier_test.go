package state

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// A node needs no signature for a receipt, so it can forge one for the past. One for the future would outlast its removal.
func TestStolenNodeCannotCoverFutureMails(t *testing.T) {
	g := govern(t)
	g.operator("standby", api.OperatorViewer, nil)
	mailed := func(operator string, seq uint64) NoteNotifier {
		return NoteNotifier{Operator: operator, Claims: NotifierClaims{Mailed: api.MailReceipt{To: "abc", Seq: seq}}}
	}
	past := mailed("standby", g.Applied())
	require.NoError(t, g.apply(past).Err())

	require.Equal(t, api.CodeInvalid, api.CodeOf(g.apply(mailed("standby", g.Applied()+100)).Err()))
	require.Equal(t, api.CodeNotFound, api.CodeOf(g.apply(mailed("invented", 1)).Err()))
	withCommand := NoteNotifier{Operator: "standby", Claims: NotifierClaims{Host: "eu1; run this"}}
	require.Equal(t, api.CodeInvalid, api.CodeOf(g.apply(withCommand).Err()), "the name would be in a mail")
	require.Len(t, g.Notifiers(), 1)
	require.Equal(t, past.Claims, g.Notifiers()[0].Claims)
}
