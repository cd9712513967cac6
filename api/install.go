package api

import (
	"encoding/json"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// InstallType is how a payload is installed on a machine.
type InstallType string

// The install types.
const (
	InstallFile    InstallType = "file"    // one file, put in place by a rename
	InstallArchive InstallType = "archive" // tar, tar.gz, tar.zst or zip, unpacked into one directory per version
	InstallDeb     InstallType = "deb"     // a Debian package
	InstallExec    InstallType = "exec"    // an archive of scripts: pre, install, verify, commit, rollback
	InstallSelf    InstallType = "self"    // the agent's own binary
	InstallModule  InstallType = "module"  // by an update module of the machine
	InstallPatches InstallType = "patches" // a PatchSet, by the machine's package manager

	InstallMSI      InstallType = "msi"      // a Windows Installer package
	InstallEXE      InstallType = "exe"      // a setup program for Windows
	InstallRAUC     InstallType = "rauc"     // a RAUC bundle, written to the inactive slot
	InstallSWUpdate InstallType = "swupdate" // an SWUpdate image, written to the inactive slot
)

// InstallTypes lists the install types.
var InstallTypes = []InstallType{
	InstallFile, InstallArchive, InstallDeb, InstallExec, InstallSelf, InstallModule, InstallPatches,
	InstallMSI, InstallEXE, InstallRAUC, InstallSWUpdate,
}

// Limits of an Install.
const (
	maxChecks       = 32
	maxCheckTarget  = 1024
	maxParams       = 64
	maxParam        = 4096
	maxMetaData     = 16 << 10
	maxInstallTime  = Duration(24 * time.Hour)
	maxUnpackedSize = 1 << 42
	maxUnpacked     = 1 << 22
)

// Install says how to install a payload. The operator signs it, so that no node can
// change it.
type Install struct {
	// Type defaults to InstallFile.
	Type InstallType `json:"type,omitempty"`
	// Module is the name of the update module, for InstallModule.
	Module string `json:"module,omitempty"`
	// Params are parameters for the payload's code. A module reads them as its
	// meta-data, scripts as environment variables REDFLAG_PARAM_<name>.
	Params map[string]string `json:"params,omitempty"`
	// MetaData is the text of a JSON object that the module gets as its meta-data
	// instead of Params, byte for byte. Its values need not be strings.
	MetaData string `json:"meta_data,omitempty"`
	// Preserve keeps owners, set-id bits, sticky bits, extended attributes and
	// capabilities of an archive.
	Preserve bool `json:"preserve,omitempty"`
	// UnpackedSize and UnpackedFiles limit what an archive may unpack to, in bytes
	// and in entries.
	UnpackedSize  int64 `json:"unpacked_size,omitempty"`
	UnpackedFiles int   `json:"unpacked_files,omitempty"`
	// Restart names the systemd services that the machine restarts before the checks, and after a rollback.
	Restart []string `json:"restart,omitempty"`
	// RestartChecked makes the machine restart the services that the checks name, if the payload can have changed them,
	// and requires them to stay up. Publishing sets it.
	RestartChecked bool `json:"restart_checked,omitempty"`
	// Checks must all pass within CheckWithin after the install, or the machine
	// rolls back to the previous version.
	Checks      []HealthCheck `json:"checks,omitempty"`
	CheckWithin Duration      `json:"check_within,omitempty"`
	// ContactWithin is the time after the install within which a machine that was online must reach a node. Otherwise
	// it rolls back, unless its own network works as before. Zero means no such check.
	ContactWithin Duration `json:"contact_within,omitempty"`
	// CheckServices makes a machine undo an InstallPatches after which a service or a container has died, until the
	// soak ends.
	CheckServices bool `json:"check_services,omitempty"`
	// StepTimeout limits each run of a script, a package manager or a module.
	StepTimeout Duration `json:"step_timeout,omitempty"`
	// NoRollback lets an InstallDeb go ahead where the installed package cannot be kept
	// for a rollback. Without it such a machine refuses the install. Unlike Irreversible, it forbids no rollback.
	NoRollback bool `json:"no_rollback,omitempty"`
	// Irreversible marks a point of no return, such as a migration of data. A machine never undoes such a version by itself,
	// and a rollback of it is refused.
	Irreversible bool `json:"irreversible,omitempty"`
	// NoReturnBefore is the newest earlier version that is irreversible. A machine never returns from this version to one
	// before that, even if it has skipped the irreversible one.
	NoReturnBefore string `json:"no_return_before,omitempty"`
	// Reboot says whether the machine restarts after an InstallPatches, InstallMSI or
	// InstallEXE. The default is RebootNever.
	Reboot RebootPolicy `json:"reboot,omitempty"`
	// Images are the container images that the version runs, in the format of PinnedImage. Nodes
	// keep them for as long as machines may need the version.
	Images []string `json:"images,omitempty"`
	// Args is added to the command line of msiexec, a setup program or swupdate.
	Args string `json:"args,omitempty"`
	// SuccessCodes are exit codes of an InstallEXE that mean success, besides 0, 1641 and 3010.
	SuccessCodes []int64 `json:"success_codes,omitempty"`
	// Product and ProductVersion are what Windows lists among its installed apps after an
	// InstallEXE. A * in Product matches any text. The version defaults to the artifact's.
	// For InstallMSI they are optional, and replace the package's product code and version.
	Product        string `json:"product,omitempty"`
	ProductVersion string `json:"product_version,omitempty"`
	// Slots describes the two slots of an InstallSWUpdate. Each key is the selection that writes a
	// slot, such as "stable,copy1". Its value is the kernel argument that the slot boots with.
	Slots map[string]string `json:"slots,omitempty"`
	// Confined limits an InstallPatches to packages that the machine verifies with its own keys, also in
	// package sources that it otherwise trusts without a signature. Such an install can have nothing else
	// that runs on the machine. A role that may sign only patch sets must set it.
	Confined bool `json:"confined,omitempty"`
}

// Kind returns the install type. A nil Install is a plain file.
func (i *Install) Kind() InstallType {
	if i == nil || i.Type == "" {
		return InstallFile
	}
	return i.Type
}

// CheckKind is the type of a health check.
type CheckKind string

// The types of health check.
const (
	CheckCommand CheckKind = "command" // the command line exits with 0, run by /bin/sh, or by cmd.exe on Windows
	CheckHTTP    CheckKind = "http"    // a GET of the URL returns 2xx
	CheckTCP     CheckKind = "tcp"     // host:port accepts a connection
	CheckUnit    CheckKind = "unit"    // the systemd unit is active, or the OpenRC or Windows service is running
)

// HealthCheck is a condition that a machine must meet after an install.
type HealthCheck struct {
	Kind   CheckKind `json:"kind"`
	Target string    `json:"target"`
}

// String returns the check in the form that ParseHealthCheck reads.
func (h HealthCheck) String() string { return string(h.Kind) + ":" + h.Target }

// ParseHealthCheck parses "command:LINE", "http:URL", "tcp:HOST:PORT" or
// "unit:NAME".
func ParseHealthCheck(s string) (HealthCheck, error) {
	kind, target, _ := strings.Cut(s, ":")
	h := HealthCheck{CheckKind(kind), target}
	return h, h.Validate()
}

// unitName excludes a leading '-', because systemctl would take the name for an
// option.
var unitName = regexp.MustCompile(`^[A-Za-z0-9_@\\][A-Za-z0-9:_.@\\-]{0,254}$`)

// Validate returns a CodeInvalid error if the check cannot be run.
func (h HealthCheck) Validate() error {
	invalid := func(hint string) error {
		return Errorf(CodeInvalid, "health check %.160q is not valid", h.String()).WithHint("%s", hint)
	}
	if h.Target == "" || len(h.Target) > maxCheckTarget {
		return invalid("write KIND:TARGET, such as tcp:127.0.0.1:80")
	}
	switch h.Kind {
	case CheckCommand:
	case CheckHTTP:
		if u, err := url.Parse(h.Target); err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			return invalid("write http:http://127.0.0.1:8080/healthz")
		}
	case CheckTCP:
		if host, port, err := net.SplitHostPort(h.Target); err != nil || host == "" || port == "" {
			return invalid("write tcp:127.0.0.1:80")
		}
	case CheckUnit:
		if !unitName.MatchString(h.Target) {
			return invalid("write unit:nginx.service")
		}
	default:
		return invalid("the kinds are command, http, tcp and unit")
	}
	return nil
}

// Validate returns a CodeInvalid error if the install must not be signed or carried
// out.
func (i *Install) Validate() error {
	if i == nil {
		return nil
	}
	if err := i.validateConfined(); err != nil {
		return err
	}
	switch i.Kind() {
	case InstallFile, InstallDeb, InstallSelf, InstallPatches, InstallMSI, InstallEXE, InstallRAUC, InstallSWUpdate:
	case InstallArchive, InstallExec:
		if i.UnpackedSize < 1 || i.UnpackedFiles < 1 {
			return Errorf(CodeInvalid, "an archive must declare its unpacked size and number of entries")
		}
	case InstallModule:
		if err := CheckID("update module", i.Module); err != nil {
			return err
		}
	default:
		return Errorf(CodeInvalid, "install type %.160q is not known", i.Type).
			WithHint("the types are file, archive, deb, exec, self, module, patches, msi, exe, rauc and swupdate")
	}
	if i.Reboot != "" && ((i.Kind() != InstallPatches && !i.Kind().IsSetup()) || !slices.Contains(RebootPolicies, i.Reboot)) {
		return Errorf(CodeInvalid, "reboot policy %.40q is not possible for a payload of type %s", i.Reboot, i.Kind()).
			WithHint("patch sets, msi and exe take one of the policies %v", RebootPolicies)
	}
	if i.Module != "" && i.Kind() != InstallModule {
		return Errorf(CodeInvalid, "a payload of type %s names an update module", i.Kind()).WithHint("leave it out, or use --type module")
	}
	if i.NoRollback && i.Kind() != InstallDeb {
		return Errorf(CodeInvalid, "no_rollback is for packages, and not for a payload of type %s", i.Kind()).WithHint("to mark a point of no return, set irreversible")
	}
	if i.CheckServices && i.Kind() != InstallPatches {
		return Errorf(CodeInvalid, "the check of all services is for patch sets, and not for a payload of type %s", i.Kind()).WithHint("name the service: --check unit:NAME")
	}
	if i.Preserve && i.Kind() != InstallArchive && i.Kind() != InstallExec {
		return Errorf(CodeInvalid, "a payload of type %s has no owners and permissions to preserve", i.Kind()).WithHint("leave --preserve out, or use --type archive")
	}
	if err := i.validateRestart(); err != nil {
		return err
	}
	if err := i.validateMetaData(); err != nil {
		return err
	}
	if err := i.validatePlatform(); err != nil {
		return err
	}
	return i.validateBounds()
}

func (i *Install) validateMetaData() error {
	if i.MetaData == "" {
		return nil
	}
	if i.Kind() != InstallModule {
		return Errorf(CodeInvalid, "a payload of type %s has no meta-data", i.Kind()).WithHint("leave it out, or use --type module")
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal([]byte(i.MetaData), &object); err != nil || object == nil || len(i.MetaData) > maxMetaData {
		return Errorf(CodeInvalid, "the meta-data is not a JSON object of at most %s", Bytes(maxMetaData)).WithHint(`for example: {"containers": ["web"]}`)
	}
	return nil
}

func (i *Install) validateBounds() error {
	switch {
	case i.UnpackedSize < 0 || i.UnpackedSize > maxUnpackedSize || i.UnpackedFiles < 0 || i.UnpackedFiles > maxUnpacked:
		return Errorf(CodeInvalid, "an unpacked size of %d bytes in %d entries is out of range", i.UnpackedSize, i.UnpackedFiles)
	case min(i.CheckWithin, i.ContactWithin, i.StepTimeout) < 0 || max(i.CheckWithin, i.ContactWithin, i.StepTimeout) > maxInstallTime:
		return Errorf(CodeInvalid, "a timeout of the install is out of range").WithHint("use at most 24h")
	case len(i.Checks) > maxChecks || len(i.Params) > maxParams:
		return Errorf(CodeInvalid, "an install has at most %d checks and %d parameters", maxChecks, maxParams)
	}
	for k, v := range i.Params {
		if err := CheckID("parameter", k); err != nil {
			return err
		}
		if len(v) > maxParam || strings.ContainsRune(v, 0) {
			return Errorf(CodeInvalid, "parameter %s is too long or contains a NUL byte", k)
		}
	}
	for _, image := range i.Images {
		if _, err := PinnedImage(image); err != nil {
			return err
		}
	}
	for _, c := range i.Checks {
		if err := c.Validate(); err != nil {
			return err
		}
	}
	return nil
}
