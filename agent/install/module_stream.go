package install

import (
	"context"
	"fmt"

	"redflag/agent/install/streams"
)

// download runs the update module's Download state, in which the module may read the payload from named pipes. If the module does
// not read the pipes, the payload is copied into the module's directory as files.
func (m *moduleInstaller) download(ctx context.Context, job *Job) error {
	files, err := m.moduleFiles(job)
	if err != nil {
		return err
	}
	sizes, err := m.ask(ctx, job, "ProvidePayloadFileSizes")
	if err != nil {
		return err
	}
	s := &streams.Streams{Tree: m.workDir(job), Files: files, Sizes: sizes == "Yes"}
	if err := s.Make(); err != nil {
		return fmt.Errorf("make pipes: %w", err)
	}
	state := "Download"
	if s.Sizes {
		state = "DownloadWithFileSizes"
	}
	if err := m.call(ctx, job, state, func() func() { return s.Serve(ctx) }); err != nil {
		return err
	}
	if err := s.Remove(); err != nil {
		return err
	}
	switch {
	case !s.Asked:
		return m.copyFiles(job, files)
	case s.Err != nil:
		return fmt.Errorf("%s: %w", state, s.Err)
	}
	return nil
}
