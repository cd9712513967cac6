package rollouts

import (
	"context"

	"redflag/api"
	"redflag/node/commandarchive"
	"redflag/node/view"
	"redflag/node/web"
)

// EachCommand calls f with the selected commands that the reader sees: those of the replicated state, then those in the
// archives of all live nodes.
func (ro *Rollouts) EachCommand(ctx context.Context, filter api.CommandList, f func(*api.Command)) error {
	v := view.Of(ctx, ro.replica)
	each := func(page []api.Command) {
		for i := range page {
			if !v.HidesCommand(page[i]) {
				f(&page[i])
			}
		}
	}
	st := ro.replica.State()
	for page := st.Commands(filter, "", web.MaxPage); len(page) > 0; page = st.Commands(filter, page[len(page)-1].ID, web.MaxPage) {
		each(page)
	}
	for q := (commandarchive.Query{Filter: filter, Limit: web.MaxPage}); ; {
		page, next, err := ro.archived(ctx, q)
		if err != nil {
			return err
		}
		each(page)
		before, more, err := archiveCursor(next)
		if !more || before == q.Before || err != nil {
			return err
		}
		q.Before = before
	}
}
