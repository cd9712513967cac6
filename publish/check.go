package publish

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/text"
	"redflag/payload/archive"
	"redflag/trust"
)

// check refuses a payload that no machine could install, and warns of what only some
// can. Otherwise the operator would hear of it from the first machine of a rollout.
func (p *Publisher) check(ctx context.Context, file, name, version string, how *api.Install) error {
	if base := filepath.Base(file); !api.ValidFileName(base) {
		p.warn(fmt.Sprintf("machines get the file as %s: %q is not a valid file name on every system", name, base), "")
	}
	p.warnOfSecrets(how)
	var err error
	switch how.Kind() {
	case api.InstallDeb:
		err = p.checkDeb(file)
	case api.InstallSelf:
		err = p.checkAgentBinary(ctx, file, name, version)
	case api.InstallExec:
		err = p.checkScripts(file, how.Irreversible)
	case api.InstallModule:
		err = checkModule(file, how.UnpackedFiles > 0)
	case api.InstallMSI, api.InstallEXE, api.InstallRAUC, api.InstallSWUpdate:
		err = p.checkFormat(file, how)
	default:
		p.suggestType(file, how)
	}
	if err != nil {
		return err
	}
	return p.checkOrder(ctx, name, version)
}

// warnOfSecrets warns if the install options have a URL that may carry a secret.
func (p *Publisher) warnOfSecrets(how *api.Install) {
	if how == nil {
		return
	}
	if all := fmt.Sprintln(how.Checks, how.Params, how.Args, how.MetaData); secreturl.Redact(all) != all {
		p.warn("a URL in a health check or a parameter has a user, a password or a query: every machine and operator can read it in the signed metadata",
			"keep secrets in a file on the machines, as in --check 'command:curl -fsS --netrc-file /etc/app/netrc URL'")
	}
}

// warn tells the operator of something that does not stop a publication.
func (p *Publisher) warn(message, next string) {
	if p.Warn != nil {
		p.Warn(message, next)
	}
}

// maxNamed is how many entries of an archive a warning names.
const maxNamed = 5

// warnDropped says what of an archive machines will not have.
func (p *Publisher) warnDropped(file string, size archive.Size) {
	if len(size.Dropped) == 0 {
		return
	}
	named := text.Some(size.Dropped, len(size.Dropped), maxNamed)
	next := ""
	if size.Preservable {
		next = "publish it with --preserve, under a new version, to keep owners, set-id bits and attributes"
	}
	p.warn(fmt.Sprintf("machines will not keep these of %s: %s", filepath.Base(file), named), next)
}

// publishedVersions returns the versions of an artifact that the publisher's role has signed, without their deltas.
func (p *Publisher) publishedVersions(ctx context.Context, name string) (versions []trust.Target, err error) {
	current, err := p.current(ctx)
	if err != nil || current == nil {
		return nil, err
	}
	signed, err := p.Keys.Check(p.role(), current, time.Now())
	if err != nil {
		return nil, nil //nolint:nilerr // signing will say what is wrong with it
	}
	for _, t := range signed.Targets {
		if t.Custom.Name == name && t.Path == api.TargetPath(name, t.Custom.Version) {
			versions = append(versions, t)
		}
	}
	return versions, nil
}

// checkOrder warns of a version that machines with the newest one will refuse.
func (p *Publisher) checkOrder(ctx context.Context, name, version string) error {
	published, err := p.publishedVersions(ctx, name)
	if err != nil {
		return err
	}
	newest := version
	for _, t := range published {
		if t.Custom.Version == version {
			return nil // a repeat
		}
		// Of two that are equal in order, the published one was first.
		if order, err := trust.CompareVersions(t.Custom.Version, newest); err == nil && (order > 0 || order == 0 && newest == version) {
			newest = t.Custom.Version
		}
	}
	if newest == version || name == api.PatchesArtifact { // patch sets have no order
		return nil
	}
	order, err := trust.CompareVersions(newest, version)
	if err != nil {
		return err
	}
	why := "is older than"
	if order == 0 {
		why = "does not come after"
	}
	p.warn(fmt.Sprintf("%s %s %s %s, which is published: machines that have %s will refuse it", name, version, why, newest, newest),
		"publish it again with a higher number; what follows a + does not count, and what follows a - comes before the release")
	return nil
}

// steps are the programs that an agent runs from a bundle of scripts.
var steps = []string{"pre", "install", "verify", "commit", "rollback", "run"}

// checkScripts refuses a bundle of scripts whose programs cannot be started.
func (p *Publisher) checkScripts(file string, irreversible bool) error {
	found := map[string]bool{}
	err := archive.Walk(file, func(name string, mode fs.FileMode, body io.Reader) error {
		if extension := path.Ext(name); slices.Contains(api.WindowsStepExtensions, strings.ToLower(extension)) {
			found[strings.ToLower(strings.TrimSuffix(name, extension))] = true
		}
		if !slices.Contains(steps, name) {
			return nil
		}
		found[name] = true
		if !mode.IsRegular() {
			return nil // a link to a program is as good
		}
		if wrong, next := program(mode, body); wrong != "" {
			return api.Errorf(api.CodeInvalid, "%s: no machine can run the program %q: %s", filepath.Base(file), name, wrong).WithHint("%s, then pack and publish it again", next)
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case !found["install"] && !found["run"]:
		return api.Errorf(api.CodeInvalid, "%s has no program called install in its root, nor install.cmd or install.ps1", filepath.Base(file)).
			WithHint("pack the content of the directory and not the directory: tar -C DIR -cf bundle.tar .")
	case found["install"] && !found["rollback"] && !irreversible:
		p.warn(filepath.Base(file)+" has no program called rollback: if the install fails on a machine, nothing undoes it", "")
	}
	return nil
}

// program says why a program cannot be started, and how to change that.
func program(mode fs.FileMode, body io.Reader) (wrong, next string) {
	head := make([]byte, 512)
	n, _ := io.ReadFull(body, head)
	head = head[:n]
	line, _, _ := bytes.Cut(head, []byte("\n"))
	switch {
	case mode&0o100 == 0:
		return "it is not executable", "run chmod +x on it"
	case bytes.ContainsRune(head, 0):
		return "", "" // a binary
	case !bytes.HasPrefix(line, []byte("#!")):
		return "its first line names no interpreter", "begin it with a line such as #!/bin/sh"
	case bytes.HasSuffix(line, []byte("\r")):
		return "it has Windows line endings (CRLF), so the interpreter in its first line is not found", "run sed -i 's/\\r$//' on it"
	case !path.IsAbs(strings.TrimSpace(string(line[2:]))):
		return "its first line names no interpreter by its whole path", "begin it with a line such as #!/bin/sh"
	}
	return "", ""
}

// checkModule refuses names that the protocol of update modules cannot carry.
func checkModule(file string, unpack bool) error {
	wrong := func(name string) error {
		return api.Errorf(api.CodeInvalid, "an update module cannot get the file %q: it takes files without directories, and names without spaces", name).
			WithHint("rename it, and publish again")
	}
	if !unpack {
		if base := filepath.Base(file); api.ValidFileName(base) && strings.ContainsFunc(base, unicode.IsSpace) {
			return wrong(base)
		}
		return nil
	}
	return archive.Walk(file, func(name string, mode fs.FileMode, _ io.Reader) error {
		if !mode.IsRegular() || strings.Contains(name, "/") || strings.ContainsFunc(name, unicode.IsSpace) {
			return wrong(name)
		}
		return nil
	})
}
