//go:build !windows

package setup

import (
	"fmt"

	"redflag/api"
)

func (p *Program) find() (product, error) {
	return product{}, fmt.Errorf("payload of type %s: %w", p.How.Kind(), api.Failf(api.ErrorUnsupported, "this machine does not run Windows"))
}
