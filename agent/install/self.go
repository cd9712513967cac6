package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/versions"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/wire/ownversion"
	"redflag/trust"
)

// selfInstaller replaces the agent. The new binary first runs beside the old one and must
// poll a node. Then the agent restarts as the new binary, which must poll once more
// before the install is final.
type selfInstaller struct {
	FileInstaller
	host *Host
}

func (s *selfInstaller) Stage(ctx context.Context, job *Job) error {
	last, err := s.Store.Agent()
	if err != nil {
		return err
	}
	if last == nil {
		last = &versions.Record{}
	}
	base, err := s.serviceBinaryHash(last)
	if err != nil {
		return err
	}
	job.New.Replaces = base
	job.New.Order = last.Order + 1
	if err := s.FileInstaller.Stage(ctx, job); err != nil {
		return err
	}
	path := s.Store.Files(&job.New, job.New.FileName)
	if err := s.refuseOlder(ctx, job, path); err != nil {
		return err
	}
	if err := s.checkFlagsSupported(ctx, path); err != nil {
		return err
	}
	if err := s.host.Prove(ctx, path); err != nil {
		return api.Failf(api.ErrorHealth, "the new binary does not poll: %w", err)
	}
	return nil
}

// refuseOlder returns an error if job.OnlyNewer is set and the new agent binary is older than the running one. It
// asks both binaries for their version, because a binary can be published under any number.
func (s *selfInstaller) refuseOlder(ctx context.Context, job *Job, path string) error {
	if !job.OnlyNewer {
		return nil
	}
	running := VersionOf(ctx, s.host.Executable)
	if next := VersionOf(ctx, path); !ownversion.AgentAtLeast(next, ownversion.AgentNumber(running)) {
		return api.Failf(api.ErrorDowngrade, "the machine runs the agent %s, and the version of the assigned binary is %s; to install it anyway, use redflag agents update", running, next)
	}
	return nil
}

// checkFlagsSupported returns an error if the agent binary at path does not know one of the flags that are set for
// this agent. Such a binary, for example an older one, would not start.
func (s *selfInstaller) checkFlagsSupported(ctx context.Context, path string) error {
	for _, name := range s.host.Flags {
		var out process.Tail
		err := process.Run(ctx, process.Command{Argv: []string{path, "agent", "--help", "--" + name + "=0"}, Timeout: time.Minute, Out: &out})
		if err != nil && strings.Contains(out.String(), "unknown flag") {
			return api.Failf(api.ErrorHealth, "that binary does not know %s, and would not start; remove it from the agent's configuration, and restart the agent", name)
		}
	}
	return nil
}

// Commit saves the binary that the system service starts as the previous version, so that the first update of the agent can be
// rolled back. This runs in the new agent, because the old agent may not have this feature.
func (s *selfInstaller) Commit(ctx context.Context, job *Job) error {
	if s.host.ServiceBinary == "" || job.New.SHA256 == job.New.Replaces { // there is no different binary to roll back to
		return nil
	}
	if job.IsRollback || job.Earlier || s.followsEarlierUpdate(&job.New) {
		return nil
	}
	old := versions.Record{
		Name: job.New.Name, Version: ownversion.Adopted(VersionOf(ctx, s.host.ServiceBinary)), FileName: job.New.FileName,
		SHA256: job.New.Replaces, Replaces: job.New.Replaces, Install: &api.Install{Type: api.InstallSelf},
	}
	if err := s.importServiceBinary(&old); err != nil {
		job.Log.Warn("binary before the update not kept for a rollback", telemetry.KeyError, err)
		return nil
	}
	job.New.Previous = old.FolderName()
	return nil
}

// followsEarlierUpdate reports whether the agent that ran before the version r was also an update installed by RedFlag. If not,
// that agent was the original binary, which the system service starts.
func (s *selfInstaller) followsEarlierUpdate(r *versions.Record) bool {
	return slices.ContainsFunc(s.Store.Agents(), func(o *versions.Record) bool {
		ran := o.Order > 0 && o.Order < r.Order && !o.Unproven
		return ran && (o.Replaces == r.Replaces || o.SHA256 == r.Replaces)
	})
}

// importServiceBinary copies the binary that the system service starts into the store, as the version r.
func (s *selfInstaller) importServiceBinary(r *versions.Record) error {
	f, err := os.Open(s.host.ServiceBinary)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	r.Length = info.Size()
	job := &Job{Progress: Progress{New: *r}, Fill: func(w io.Writer) error { return trust.CopyVerified(w, f, r.Length, r.SHA256) }}
	return s.Store.Restore(r, job.writeFile)
}

func (s *selfInstaller) Apply(ctx context.Context, job *Job) (Restart, error) {
	_, err := s.FileInstaller.Apply(ctx, job)
	return RestartAgent, err
}

// Keep lets a new agent stay if it runs. Otherwise the old one has had to take its place already.
func (s *selfInstaller) Keep(ctx context.Context, job *Job) error {
	if sum, err := versions.HashFile(s.host.Executable); err == nil && sum != job.New.SHA256 {
		return s.Revert(ctx, job)
	}
	return ErrIrreversible
}

// CheckInstalled returns an error unless the running agent is the job's binary. If a package has replaced the agent since, only
// an operator can decide which of the two binaries should run.
func (s *selfInstaller) CheckInstalled(ctx context.Context, job *Job) error {
	if err := s.FileInstaller.CheckInstalled(ctx, job); err != nil {
		return err
	}
	sum, err := versions.HashFile(s.host.Executable)
	if err == nil && sum != job.New.SHA256 {
		err = api.Failf(api.ErrorDowngrade, "the machine runs an agent that something else has installed since, not %s; publish the version that you want with a higher number", job.New.Version)
	}
	return err
}

// serviceBinaryHash returns the SHA-256 of the agent binary that the system service starts. last is the record of
// the agent update that is installed now.
func (s *selfInstaller) serviceBinaryHash(last *versions.Record) (string, error) {
	if sum, err := versions.HashFile(s.host.ServiceBinary); err == nil {
		return sum, nil
	}
	sum, err := versions.HashFile(s.host.Executable)
	if err != nil {
		return "", fmt.Errorf("read own binary: %w", err)
	}
	if last.SHA256 == sum {
		return last.Replaces, nil
	}
	return sum, nil
}

// UpdatedBinary returns the path of the updated agent binary that should run instead of executable. It returns "" if executable
// itself should run. That is so if no update is installed, if a package has upgraded executable since, or if the update's file
// has changed on disk.
func UpdatedBinary(artifactsDir, executable string) (string, error) {
	s := &versions.Store{Dir: artifactsDir}
	r, err := s.Agent()
	if errors.Is(err, os.ErrNotExist) || (err == nil && r == nil) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	path := s.Files(r, r.FileName)
	own, err := filepath.EvalSymlinks(executable)
	if err != nil {
		return "", err
	}
	if root, err := filepath.EvalSymlinks(artifactsDir); err == nil && strings.HasPrefix(own, root+string(filepath.Separator)) {
		return "", nil // executable is itself an installed update
	}
	sum, err := versions.HashFile(executable)
	if err != nil || sum != r.Replaces {
		return "", err
	}
	if s.Intact(r) == nil {
		return path, nil
	}
	return "", nil // the update is damaged, so the original binary runs until it is installed again
}

// LastWorkingUpdate returns the path of the last agent update that was installed successfully and is still intact, or "".
func LastWorkingUpdate(artifactsDir string) string {
	s := &versions.Store{Dir: artifactsDir}
	cur, err := s.Agent()
	if err != nil || cur == nil {
		return ""
	}
	for _, r := range s.Agents() {
		if !r.Unproven && r.Replaces == cur.Replaces && s.Intact(r) == nil {
			return s.Files(r, r.FileName)
		}
	}
	return ""
}

// VersionOf asks a binary of the agent for its version. It returns "unknown" if the binary does not tell.
func VersionOf(ctx context.Context, path string) string {
	var out process.Tail
	err := process.Run(ctx, process.Command{Argv: []string{path, "version"}, Timeout: time.Minute, Out: &out})
	if err != nil {
		return "unknown"
	}
	for line := range strings.Lines(out.String()) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "redflag" && api.ValidID(words[1]) {
			return words[1]
		}
	}
	return "unknown"
}
