package boot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/versions"
	"redflag/internal/base/durable"
)

const (
	// dirOwn also has copies of the previous kernel and its initramfs, because an install can replace both.
	dirOwn     = "boot/grub/redflag"
	fileScript = dirOwn + "/trial.cfg"
	fileBlock  = dirOwn + "/env"
	fileHold   = dirOwn + "/hold.json"

	programTime = 5 * time.Minute
)

// hold is the content of fileHold.
type hold struct {
	Previous entry `json:"previous"`
	// Rejected has the SHA-256 of each kernel that has failed and could not be removed, by its release.
	Rejected map[string]string `json:"rejected,omitempty"`
}

func (h hold) rejects(release string) bool {
	_, ok := h.Rejected[release]
	return ok
}

func (h hold) rejected() []string { return slices.Sorted(maps.Keys(h.Rejected)) }

// build returns the SHA-256 of a kernel in /boot, or "" if it is not there.
func (g GRUB) build(image string) string {
	sum, _ := versions.HashFile(g.sys.Path("boot", image))
	return sum
}

func (g GRUB) hold() (h hold, err error) {
	err = durable.ReadJSON(g.sys.Path(fileHold), maxConfig, &h)
	if err == nil && h.Previous.release() == "" {
		err = errors.New("/" + fileHold + " names no kernel")
	}
	if err != nil {
		return hold{}, err
	}
	return h, nil
}

func (g GRUB) runsHeld() bool { return g.argument(marker) == "previous" }

// CanHold reports whether the machine is set up so that Hold works for a kernel.
func (g GRUB) CanHold(release string) bool {
	_, err := g.entryOf(release)
	return err == nil && !g.sys.InContainer() && !g.rootForgets()
}

// Hold makes GRUB boot a kernel, with the initramfs and the arguments that it has now, until Release.
func (g GRUB) Hold(ctx context.Context, release string) error {
	h, _ := g.hold() // usually there is none
	if h.rejects(release) && h.Previous.release() == release && g.runsHeld() {
		return g.setScript(ctx, holdScript(h.Previous, "")) // only the copies have the build that works
	}
	previous, err := g.entryOf(release)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(g.sys.Path(dirOwn), 0o700); err != nil {
		return err
	}
	previous.Copied = g.hasRoomToCopy(previous)
	for _, name := range previous.copies() {
		if err := g.copyFile(g.sys.Path("boot", name), g.sys.Path(dirOwn, name)); err != nil {
			return err
		}
	}
	h.Previous = previous
	if err := durable.WriteJSON(g.sys.Path(fileHold), h); err != nil {
		return err
	}
	if err := g.setHook(hook); err != nil {
		return err
	}
	return g.setScript(ctx, holdScript(previous, ""))
}

// Try makes GRUB boot its own default once, after Hold, and returns the release of that kernel. That boot ends with a
// restart unless StopTimer is called within the given time. Try returns "" and does nothing if the default is what is held,
// or if nothing is held.
func (g GRUB) Try(ctx context.Context, within time.Duration) (string, error) {
	if !g.sys.Exists(fileScript) {
		return "", nil
	}
	h, err := g.hold()
	if err != nil {
		return "", err
	}
	_, next, err := g.read()
	if err != nil {
		return "", err
	}
	if next.release() == h.Previous.release() && !slices.ContainsFunc(h.Previous.copies(), g.replaced) {
		return "", nil
	}
	if err := g.writeTimer(ctx, within); err != nil {
		return "", err
	}
	if err := durable.WriteFile(g.sys.Path(fileBlock), []byte(dueBlock()), 0o600); err != nil {
		return "", err
	}
	return next.release(), g.setScript(ctx, trialScript(h.Previous, next, g.initramfsAsks()))
}

// initramfsAsks reports whether a boot waits for a passphrase, and may do so before it has the root file system.
func (g GRUB) initramfsAsks() bool {
	crypttab, _ := g.sys.Fact("etc/crypttab") // most machines have none
	isEarly := func(d encryptedDisk) bool { return d.opensInInitramfs(g.mounts()) }
	return g.Passphrase() != "" && slices.ContainsFunc(parseCrypttab(crypttab), isEarly)
}

// Due reports whether GRUB has yet to make the boot that Try has asked for.
func (g GRUB) Due() bool { return g.variable(fileBlock, "redflag_trial") == "due" }

// Rejects reports whether GRUB is held because its own default has failed earlier.
func (g GRUB) Rejects() bool {
	h, err := g.hold()
	if err != nil {
		return false
	}
	_, next, err := g.read()
	if err != nil || !h.rejects(next.release()) || g.runsInstalled(next.release()) {
		return false
	}
	return h.Rejected[next.release()] == g.build(next.files()[0]) // a new build deserves a trial
}

// runsInstalled reports whether the machine has booted a release from /boot, and not from the copies of a hold.
func (g GRUB) runsInstalled(release string) bool { return release == g.running() && !g.runsHeld() }

// Unproven returns the release of GRUB's own default if only the hold keeps the machine from booting it,
// because it is untested or has failed. Otherwise it returns "".
func (g GRUB) Unproven() string {
	h, holdErr := g.hold()
	_, next, menuErr := g.read()
	switch {
	case holdErr != nil || menuErr != nil:
		return "" // Release removes such a hold too
	case g.Rejects():
		return next.release()
	case next.release() != h.Previous.release() && !g.runsInstalled(next.release()):
		return next.release()
	case next.release() == h.Previous.release() && slices.ContainsFunc(h.Previous.copies(), g.replaced):
		return next.release()
	}
	return ""
}

// Cancel takes back a boot that Try has asked for, if GRUB has not made it yet. The hold stays.
func (g GRUB) Cancel(ctx context.Context) error {
	if !g.Due() {
		return nil
	}
	h, err := g.hold()
	if err != nil {
		return err
	}
	return g.setScript(ctx, holdScript(h.Previous, ""))
}

// FellBack reports whether GRUB has made the boot that Try asked for, and another one since, perhaps from its menu.
func (g GRUB) FellBack() bool {
	return g.argument(marker) != "trial" && g.variable(fileBlock, "redflag_trial") == "spent"
}

// Release leaves the boot configuration as Hold has found it. failed are the releases of kernels that have failed.
// While GRUB's own default is one of them, or one that was rejected earlier and does not run now, the hold stays.
func (g GRUB) Release(ctx context.Context, failed ...string) error {
	if !g.sys.Exists(dirOwn) {
		return nil
	}
	timerErr := g.removeTimer(ctx)
	h, holdErr := g.hold()
	_, next, menuErr := g.read()
	if holdErr != nil || menuErr != nil {
		return errors.Join(timerErr, g.remove(ctx))
	}
	h.Rejected = g.stillRejected(h, failed)
	if !h.rejects(next.release()) {
		return errors.Join(timerErr, g.remove(ctx))
	}
	holdErr = durable.WriteJSON(g.sys.Path(fileHold), h)
	return errors.Join(timerErr, holdErr, g.setScript(ctx, rejectScript(h.Previous, h.rejected())))
}

// stillRejected returns h.Rejected with the failed kernels, and without those that are gone or have worked.
func (g GRUB) stillRejected(h hold, failed []string) map[string]string {
	all := map[string]string{}
	for release, sum := range h.Rejected {
		if !g.runsInstalled(release) {
			all[release] = sum
		}
	}
	for _, release := range failed {
		all[release] = g.build(h.Previous.imageOf(release))
	}
	maps.DeleteFunc(all, func(release, _ string) bool {
		restored := release == h.Previous.release() && !g.otherBuild(h.Previous)
		return restored || !g.sys.Exists("boot/"+h.Previous.imageOf(release))
	})
	return all
}

// remove deletes the script first: it names the other files, and a full disk does not prevent that.
func (g GRUB) remove(ctx context.Context) error {
	if err := g.flush(ctx); err != nil { // the menu that takes over
		return err
	}
	if err := os.RemoveAll(g.sys.Path(fileScript)); err != nil {
		return err
	}
	if err := g.setHook(""); err != nil {
		return err
	}
	if err := g.flush(ctx); err != nil {
		return err
	}
	return os.RemoveAll(g.sys.Path(dirOwn))
}

// setHook puts a line, or nothing, before the administrator's part of fileCustom.
func (g GRUB) setHook(line string) error {
	old, mode, err := g.custom()
	text := line + strings.ReplaceAll(old, hook, "")
	switch {
	case err != nil || text == old:
		return err
	case text == "":
		return os.Remove(g.sys.Path(fileCustom))
	default:
		return durable.WriteFile(g.sys.Path(fileCustom), []byte(text), mode)
	}
}

func (g GRUB) setScript(ctx context.Context, script string) error {
	if err := g.flush(ctx); err != nil { // the files that the script names
		return err
	}
	if err := durable.WriteFile(g.sys.Path(fileScript), []byte(script), 0o600); err != nil {
		return err
	}
	return g.flush(ctx)
}

// flush writes out the file system of /boot. With ext4, fsync only reaches the journal, which GRUB does not read.
func (g GRUB) flush(ctx context.Context) error {
	return g.run(ctx, "sync", "-f", g.sys.Path("boot"))
}

// run runs a program, if the machine has it.
func (g GRUB) run(ctx context.Context, name string, args ...string) error {
	program := g.sys.Program(name)
	if program == "" {
		return nil
	}
	out := &process.Tail{}
	if err := process.Run(ctx, process.Command{Argv: append([]string{program}, args...), Timeout: programTime, Out: out}); err != nil {
		return fmt.Errorf("%w: %s", err, out.String())
	}
	return nil
}
