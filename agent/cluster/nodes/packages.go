package nodes

import (
	"context"
	"net/http"
	"time"

	"redflag/api"
)

// slowestLink is the lowest rate, in bytes per second, at which a list of packages still arrives in time.
const slowestLink = 1000

// ReportPackages sends the machine's packages to the best node. It tries no other, and a failure
// does not count against the node: polls find out which nodes answer.
func (m *Client) ReportPackages(ctx context.Context, report api.PackageReport) (receipt api.PackageReceipt, err error) {
	order := m.Nodes.Ranked()
	if len(order) == 0 {
		return receipt, api.Errorf(api.CodeUnavailable, "no node is known")
	}
	ctx, cancel := context.WithTimeout(ctx, m.Timeout+time.Duration(len(report.Changes)/slowestLink)*time.Second)
	defer cancel()
	err = m.client(order[0]).Do(ctx, http.MethodPost, "/v1/inventory", report, &receipt)
	return receipt, err
}
