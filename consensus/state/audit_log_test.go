package state

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestAuditLogIsKeptByAge(t *testing.T) {
	g := govern(t)
	event := Audit{[]api.AuditRecord{{Who: "a1", Action: "something", Node: "n1"}}}
	oldest := func() uint64 { return g.AuditLog(0, 1)[0].Seq }
	g.must(event)
	g.now = g.now.Add(364 * day)
	g.operator("ada", api.OperatorViewer, nil)
	kept := g.lastAudit().Seq
	require.EqualValues(t, 1, oldest())

	g.now = g.now.Add(2 * day)
	g.must(event)
	require.EqualValues(t, 1, oldest(), "a leader's clock alone deletes nothing")
	g.operator("bo", api.OperatorViewer, nil)
	require.Equal(t, kept, oldest())
	require.Nil(t, api.VerifyAudit(g.AuditLog(0, 100)))
}

func TestAuditLogStaysWithinItsSize(t *testing.T) {
	g := govern(t)
	event := Audit{[]api.AuditRecord{{Who: "a1", Action: "something", Detail: strings.Repeat("x", 1000), Node: "n1"}}}
	g.must(event, event, event)
	var span auditSpan
	require.True(t, g.read(keyAuditSpan, &span))
	span.Bytes = maxAuditBytes // instead of writing that much
	b, err := marshal(span)
	require.NoError(t, err)
	require.NoError(t, g.db.Set(keyAuditSpan, b, pebble.NoSync))
	before := len(g.AuditLog(0, 100))
	g.must(event, event)
	require.LessOrEqual(t, len(g.AuditLog(0, 100)), before)
	require.EqualValues(t, 5, g.lastAudit().Seq)
}

func TestReasonIsInTheAuditLog(t *testing.T) {
	g := govern(t)
	ask := api.CreateRolloutRequest{ID: "r2", Kind: api.KindScan, Selector: api.Selector{All: true}, Reason: `CHG-7 "urgent"`}
	e, err := NewRollout(ask, nil)
	require.NoError(t, err)
	e.CreatedBy = api.Founder
	request, forged := g.request(g.founder, "POST", "/v1/rollouts", ask), e
	forged.Reason = "another"
	require.Equal(t, api.CodeDenied, api.CodeOf(g.proposes(request, forged)))
	require.NoError(t, g.proposes(request, e))
	record := g.lastAudit()
	require.Contains(t, record.Words(), "CHG-7")
}
