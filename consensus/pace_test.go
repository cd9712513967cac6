package consensus

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

type countingPipeline struct {
	raft.AppendPipeline
	sent int
}

func (p *countingPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sent++
	return nil, nil
}

func TestPipelineDropsOnlyRepetitions(t *testing.T) {
	inner := &countingPipeline{}
	p := &pipeline{AppendPipeline: inner, cluster: &Cluster{}}
	sends := func(prev, commit uint64, entries ...*raft.Log) bool {
		before := inner.sent
		_, err := p.AppendEntries(&raft.AppendEntriesRequest{PrevLogEntry: prev, LeaderCommitIndex: commit, Entries: entries}, nil)
		require.NoError(t, err)
		return inner.sent > before
	}
	require.True(t, sends(5, 5), "the first of a connection")
	require.False(t, sends(5, 5))
	require.True(t, sends(5, 5, &raft.Log{Index: 6}))
	require.False(t, sends(6, 5))
	require.True(t, sends(6, 6), "a new commit")
	require.False(t, sends(6, 6))
}

func TestContactsCountOnlyAnswersOfTheTerm(t *testing.T) {
	var cs contacts
	now := time.Now()
	entry := &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 4, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 5, Term: 2}}}
	heartbeat := &raft.AppendEntriesRequest{Term: 2}
	require.True(t, cs.note("n2", entry, now, true), "the first answer")
	require.False(t, cs.note("n2", heartbeat, now.Add(-time.Second), true))
	require.False(t, cs.note("n2", &raft.AppendEntriesRequest{Term: 1}, now, false))
	require.Equal(t, contact{term: 2, asked: now, lastIndex: 5, lastTerm: 2}, cs.get("n2", 2))
	require.Zero(t, cs.get("n2", 3))

	require.False(t, cs.note("n2", heartbeat, now, false))
	require.Zero(t, cs.get("n2", 2).asked)
	require.True(t, cs.note("n2", heartbeat, now, true), "the first after a failure")
}
