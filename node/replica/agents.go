package replica

import (
	"iter"

	"redflag/api"
)

// AgentsAfter yields the agents whose IDs sort after id, in that order and including revoked ones.
func (rp *Replica) AgentsAfter(id string) iter.Seq[*api.Agent] {
	const pageSize = 500
	return func(yield func(*api.Agent) bool) {
		st := rp.State()
		for page := st.Agents(id, pageSize, nil); len(page) > 0; page = st.Agents(page[len(page)-1].ID, pageSize, nil) {
			for i := range page {
				if !yield(&page[i]) {
					return
				}
			}
		}
	}
}
