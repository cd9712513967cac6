package publish

import (
	"cmp"
	"context"
	"debug/buildinfo"

	"redflag/api"
)

// checkAgentBinary signs a binary of the agent for the platform that it was built for.
func (p *Publisher) checkAgentBinary(ctx context.Context, file, name, version string) error {
	published, err := p.publishedVersions(ctx, name)
	if err != nil {
		return err
	}
	if !repeatsPlatform(published, version, p.For) {
		p.For = withPlatformOf(file, p.For)
	}
	return nil
}

// withPlatformOf returns the constraints with the operating system and the architecture of a Go program. Values that
// the operator has given stay. Another kind of file, such as a script that starts the agent, adds no constraint.
func withPlatformOf(file string, given *api.TargetFor) *api.TargetFor {
	info, err := buildinfo.ReadFile(file)
	if err != nil {
		return given
	}
	only := *cmp.Or(given, &api.TargetFor{})
	for _, s := range info.Settings {
		switch {
		case s.Key == "GOOS" && len(only.OS) == 0:
			only.OS = []string{s.Value}
		case s.Key == "GOARCH" && len(only.Arch) == 0:
			only.Arch = []string{s.Value}
		}
	}
	return &only
}
