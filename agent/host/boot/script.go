package boot

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	// hook is the line in fileCustom. packaging/preremove.sh knows it too.
	hook = `if [ -f "$prefix/redflag/trial.cfg" ]; then source "$prefix/redflag/trial.cfg"; fi` + "\n"

	// marker is the kernel argument that says which of the two entries has booted.
	marker = "redflag.boot"
	// trialArguments restart a machine that would otherwise wait for a person: after a panic, in the shell of
	// initramfs-tools (which obeys panic=) or dracut, and in systemd.
	trialArguments = marker + "=trial panic=10 rd.shell=0 rd.emergency=reboot systemd.wants=" + timer

	// chooseTrial boots the new kernel only if GRUB has recorded that it does, so never twice.
	chooseTrial = `  load_env -f "$prefix/redflag/env" redflag_trial
  if [ "$redflag_trial" = due ]; then
    set redflag_trial=spent
    if save_env -f "$prefix/redflag/env" redflag_trial; then
      set default=redflag-trial
    fi
  fi
`
)

// holdScript makes the previous kernel the default. then has further commands.
func holdScript(previous entry, then string) string {
	return definePrevious(previous) + choosePrevious(then, previous.files()[0])
}

// rejectScript makes the previous kernel the default for as long as /boot has any of the rejected releases.
func rejectScript(previous entry, rejected []string) string {
	parts := []string{definePrevious(previous)}
	for _, release := range rejected {
		parts = append(parts, choosePrevious("", previous.files()[0], previous.imageOf(release)))
	}
	return strings.Join(parts, "")
}

func definePrevious(previous entry) string {
	commands := previous.with(marker + "=previous")
	for _, name := range previous.copies() {
		commands = strings.ReplaceAll(commands, "/"+name, "/grub/redflag/"+name)
	}
	return previous.define("previous", commands)
}

// choosePrevious sets the default if /boot has all the images. An administrator's grub-reboot, which sets boot_once, still wins.
func choosePrevious(then string, images ...string) string {
	conditions := []string{`-z "$boot_once"`}
	for _, image := range images {
		conditions = append(conditions, `-f "$prefix/../`+image+`"`)
	}
	return fmt.Sprintf("if [ %s ]; then\n  set default=redflag-previous\n%sfi\n", strings.Join(conditions, " -a "), then)
}

// diskLimit returns the argument that makes dracut give up on a disk. Without it, dracut's systemd waits for ever, unless
// the initramfs happens to have the loop that rd.retry limits. That loop starts a degraded RAID only near its end, so
// the limit must be longer. A limit that the administrator has set stands.
func diskLimit(e entry) string {
	const defaultRetry, margin = 180, 60 // seconds
	arguments := slices.Concat(e.arguments("linux")...)
	slices.Reverse(arguments) // the last value counts
	if own := valueIn(arguments, "rd.timeout"); own != "" && own != "0" && own != "infinity" {
		return ""
	}
	retry, _ := strconv.Atoi(valueIn(arguments, "rd.retry")) // usually there is none
	return fmt.Sprintf(" rd.timeout=%d", max(retry, defaultRetry)+margin)
}

// trialScript is holdScript with one boot of next. GRUB gets past "boot" only if it cannot load that kernel.
// If a person has to unlock the root disk, dracut gets no limit, which would also end the wait for that person.
func trialScript(previous, next entry, attended bool) string {
	arguments := trialArguments
	if !attended {
		arguments += diskLimit(next)
	}
	return next.define("trial", next.with(arguments)+"  boot\n  reboot\n") + holdScript(previous, chooseTrial)
}

func (e entry) define(name, commands string) string {
	options := "--id redflag-" + name
	if e.Unrestricted {
		options += " --unrestricted"
	}
	return fmt.Sprintf("menuentry 'Linux %s (RedFlag, %s)' %s {\n%s}\n", e.release(), name, options, commands)
}

// with returns the entry's commands with more arguments for the kernel, and without the commands that write grubenv.
func (e entry) with(arguments string) string {
	var out strings.Builder
	for _, line := range e.Commands {
		if line == "savedefault" || line == "recordfail" {
			continue
		}
		if slices.Index(strings.Fields(line), "linux") == 0 {
			line = addArguments(line, arguments)
		}
		fmt.Fprintf(&out, "  %s\n", line)
	}
	return out.String()
}

// addArguments adds to the end of the kernel's own arguments. Those after "--" are for init.
func addArguments(line, arguments string) string {
	end := strings.Index(line+" ", " -- ")
	if end < 0 {
		end = len(line)
	}
	return line[:end] + " " + arguments + line[end:]
}

// dueBlock returns the environment block that asks for a trial. GRUB overwrites it in place, so its size is fixed.
func dueBlock() string {
	const text = "# GRUB Environment Block\nredflag_trial=due\n"
	return text + strings.Repeat("#", 1024-len(text))
}
