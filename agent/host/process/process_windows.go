package process

import (
	"context"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// systemVariables are the variables that programs expect on this system.
var systemVariables = []string{
	"ALLUSERSPROFILE", "APPDATA", "CommonProgramFiles", "CommonProgramFiles(x86)", "CommonProgramW6432", "COMPUTERNAME", "ComSpec",
	"DriverData", "HOMEDRIVE", "HOMEPATH", "LOCALAPPDATA", "NUMBER_OF_PROCESSORS", "OS", "PATHEXT", "PROCESSOR_ARCHITECTURE",
	"PROCESSOR_IDENTIFIER", "ProgramData", "ProgramFiles", "ProgramFiles(x86)", "ProgramW6432", "PSModulePath", "PUBLIC",
	"SystemDrive", "SystemRoot", "TMP", "USERDOMAIN", "USERNAME", "USERPROFILE", "windir",
}

// isolate keeps a Ctrl-C for the agent from reaching the program.
func isolate(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
}

// appendRaw appends text to the command line of an isolated program.
func appendRaw(cmd *exec.Cmd, text string) {
	if text != "" {
		cmd.SysProcAttr.CmdLine = windows.ComposeCommandLine(cmd.Args) + " " + text
	}
}

// killGroup ends a process and all that it started.
func killGroup(p *os.Process) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if exec.CommandContext(ctx, "taskkill.exe", "/f", "/t", "/pid", strconv.Itoa(p.Pid)).Run() != nil {
		return p.Kill()
	}
	return nil
}

// close ends the capture when the program has ended. Pipes have no deadlines here, so the reader
// keeps running, and discards what background processes write.
func (o *output) close() {
	_ = o.w.Close()
	select {
	case <-o.done:
		_ = o.r.Close()
	case <-time.After(outputDelay):
		o.mu.Lock()
		defer o.mu.Unlock()
		o.to = nil
		go func() {
			<-o.done
			_ = o.r.Close()
		}()
	}
}
