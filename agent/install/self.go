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

	"redflag/agent/process"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/ownversion"
	"redflag/internal/telemetry"
	"redflag/trust"
)

// selfInstaller replaces the agent. The new binary first runs beside the old one and must
// poll a node. Then the agent restarts as the new binary, which must poll once more
// before the install is final.
type selfInstaller struct {
	fileInstaller
	host *Host
}

func (s *selfInstaller) stage(ctx context.Context, job *Job) error {
	last, err := s.store.Agent()
	if err != nil {
		return err
	}
	if last == nil {
		last = &versions.Record{}
	}
	base, err := s.base(last)
	if err != nil {
		return err
	}
	job.New.Replaces, job.New.Order = base, last.Order+1
	if err := s.fileInstaller.stage(ctx, job); err != nil {
		return err
	}
	path := s.store.Files(&job.New, job.New.FileName)
	if err := s.refuseOlder(ctx, job, path); err != nil {
		return err
	}
	if err := s.knowsFlags(ctx, path); err != nil {
		return err
	}
	if err := s.host.Prove(ctx, path); err != nil {
		return api.Failf(api.ErrorHealth, "the new binary does not poll: %w", err)
	}
	return nil
}

// refuseOlder implements Job.OnlyNewer. It asks the binaries, because one can be published under any number.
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

// knowsFlags refuses a binary that would not start with this agent's configuration, such as an earlier one.
func (s *selfInstaller) knowsFlags(ctx context.Context, path string) error {
	for _, name := range s.host.Flags {
		var out process.Tail
		err := process.Run(ctx, process.Command{Argv: []string{path, "agent", "--help", "--" + name + "=0"}, Timeout: time.Minute, Out: &out})
		if err != nil && strings.Contains(out.String(), "unknown flag") {
			return api.Failf(api.ErrorHealth, "that binary does not know %s, and would not start; remove it from the agent's configuration, and restart the agent", name)
		}
	}
	return nil
}

// commit keeps the service's binary as the previous version, if the update has replaced it. The new
// agent does that, because the one before may be of a version that does not.
func (s *selfInstaller) commit(ctx context.Context, job *Job) error {
	if s.host.ServiceBinary == "" || job.New.SHA256 == job.New.Replaces { // a rollback would change nothing
		return nil
	}
	if job.Kept || job.Earlier || s.followsUpdate(&job.New) {
		return nil
	}
	old := versions.Record{
		Name: job.New.Name, Version: ownversion.Adopted(VersionOf(ctx, s.host.ServiceBinary)), FileName: job.New.FileName,
		SHA256: job.New.Replaces, Replaces: job.New.Replaces, Install: &api.Install{Type: api.InstallSelf},
	}
	if err := s.adopt(&old); err != nil {
		job.Log.Warn("binary before the update not kept for a rollback", telemetry.KeyError, err)
		return nil
	}
	job.New.Previous = old.FolderName()
	return nil
}

// followsUpdate reports whether an earlier update ran before r, instead of the service's binary.
func (s *selfInstaller) followsUpdate(r *versions.Record) bool {
	return slices.ContainsFunc(s.store.Agents(), func(o *versions.Record) bool {
		ran := o.Order > 0 && o.Order < r.Order && !o.Unproven
		return ran && (o.Replaces == r.Replaces || o.SHA256 == r.Replaces)
	})
}

// adopt copies the service's binary into the store as r.
func (s *selfInstaller) adopt(r *versions.Record) error {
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
	return s.store.Restore(r, job.writeFile)
}

func (s *selfInstaller) apply(ctx context.Context, job *Job) (Restart, error) {
	_, err := s.fileInstaller.apply(ctx, job)
	return RestartAgent, err
}

// holds looks at the binary that runs. A package of the machine may have replaced the
// installed one, and only an operator knows which of the two is wanted.
func (s *selfInstaller) holds(ctx context.Context, job *Job) error {
	if err := s.fileInstaller.holds(ctx, job); err != nil {
		return err
	}
	sum, err := versions.HashFile(s.host.Executable)
	if err == nil && sum != job.New.SHA256 {
		err = api.Failf(api.ErrorDowngrade, "the machine runs an agent that something else has installed since, not %s; publish the version that you want with a higher number", job.New.Version)
	}
	return err
}

// base is the hash of the binary that the machine's service starts. last is the installed agent.
func (s *selfInstaller) base(last *versions.Record) (string, error) {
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

// Successor returns the installed binary that runs instead of the one at executable, or
// "" if that one should run: because nothing was installed, because a package has
// upgraded it since, or because the installed one was changed on disk.
func Successor(artifactsDir, executable string) (string, error) {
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
		return "", nil // this is a successor already
	}
	sum, err := versions.HashFile(executable)
	if err != nil || sum != r.Replaces {
		return "", err
	}
	if s.Intact(r) == nil {
		return path, nil
	}
	return "", nil // the machine's own binary runs until the version is installed again
}

// LastProven returns the binary of the last successful update of the service's binary, or "".
func LastProven(artifactsDir string) string {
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
	for line := range strings.Lines(out.String()) {
		if words := strings.Fields(line); err == nil && len(words) > 1 && words[0] == "redflag" && api.ValidID(words[1]) {
			return words[1]
		}
	}
	return "unknown"
}
