package artifacts

import (
	"github.com/spf13/pflag"

	"redflag/api"
)

// forFlags say which machines can install the payload.
type forFlags struct{ api.TargetFor }

func (c *forFlags) add(f *pflag.FlagSet) {
	f.StringSliceVar(&c.OS, "os", nil, "operating systems that can install it: linux, windows, darwin (default: all)")
	f.StringSliceVar(&c.Arch, "arch", nil, "processor architectures that can install it: amd64, arm64, … (default: all)")
	f.StringSliceVar(&c.Hardware, "hardware", nil, "values of the label hardware that can install it (default: all)")
	f.StringVar(&c.MinInstalled, "min-installed", "", "oldest installed version that can be updated; machines without the artifact can install it too")
	f.StringToStringVar(&c.Labels, "label", nil, "label that a machine must have enrolled with, KEY=VALUE; may be repeated")
}

// machines returns the constraints, or nil if all machines can install the payload.
func (c *forFlags) machines() *api.TargetFor {
	if len(c.OS)+len(c.Arch)+len(c.Hardware)+len(c.Labels) == 0 && c.MinInstalled == "" {
		return nil
	}
	return &c.TargetFor
}
