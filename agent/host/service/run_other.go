//go:build !windows

package service

import (
	"context"

	"redflag/api"
)

// Run is the main function of the Windows service. Other service managers run the agent itself.
func Run(context.Context) error {
	return api.Errorf(api.CodeInvalid, "only Windows runs this command").WithHint("redflag agent install-service")
}
