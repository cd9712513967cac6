package publish

import (
	"context"

	"redflag/api"
)

// withRestarts returns how with the restart of the services that its checks name, without which a check would test the
// old process. A version that is already signed keeps its meaning.
func (p *Publisher) withRestarts(ctx context.Context, name, version string, how *api.Install) (*api.Install, error) {
	restarting := how.WithRestartOfChecked()
	if restarting == how {
		return how, nil
	}
	published, err := p.publishedVersions(ctx, name)
	if err != nil || repeatsInstall(published, version, how) {
		return how, err
	}
	return restarting, nil
}
