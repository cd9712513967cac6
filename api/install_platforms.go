package api

import (
	"strings"
	"unicode"
)

// WindowsStepExtensions lists the file extensions of a bundle's steps on Windows. For each step, agents
// run the first file that exists, in this order.
var WindowsStepExtensions = []string{".cmd", ".bat", ".ps1", ".exe"}

const maxSuccessCodes = 32

// IsSetup reports whether payloads of the type are installers for Windows.
func (t InstallType) IsSetup() bool { return t == InstallMSI || t == InstallEXE }

// UsesSlots reports whether payloads of the type are system images for devices with two slots.
func (t InstallType) UsesSlots() bool { return t == InstallRAUC || t == InstallSWUpdate }

// validatePlatform checks the fields for Windows installers and system images.
func (i *Install) validatePlatform() error {
	kind := i.Kind()
	for _, option := range []struct {
		flag, types   string
		used, allowed bool
	}{
		{"--args", "msi, exe and swupdate", i.Args != "", kind.IsSetup() || kind == InstallSWUpdate},
		{"--product", "msi and exe", i.Product != "", kind.IsSetup()},
		{"--product-version", "msi and exe", i.ProductVersion != "", kind.IsSetup()},
		{"--success-code", "exe", len(i.SuccessCodes) > 0, kind == InstallEXE},
		{"--slot", "swupdate", len(i.Slots) > 0, kind == InstallSWUpdate},
		{"--param", "exec and module; installers take --args", len(i.Params) > 0, !kind.IsSetup() && !kind.UsesSlots()},
	} {
		if option.used && !option.allowed {
			return Errorf(CodeInvalid, "a payload of type %s takes no %s", kind, option.flag).WithHint("leave it out: it is for --type %s", option.types)
		}
	}
	switch text := i.Args + i.Product + i.ProductVersion; {
	case len(text) > maxParam || strings.ContainsFunc(text, unicode.IsControl):
		return Errorf(CodeInvalid, "the arguments and the product are longer than %d bytes, or contain a control character", maxParam)
	case len(i.SuccessCodes) > maxSuccessCodes:
		return Errorf(CodeInvalid, "an install has at most %d success codes", maxSuccessCodes)
	case (kind == InstallEXE || i.Product+i.ProductVersion != "") && strings.Trim(i.Product, "* ") == "":
		return Errorf(CodeInvalid, "the installer needs the name of its product, so that agents can check whether it is installed").
			WithHint(`pass the name that Windows shows under Installed apps, such as --product "7-Zip *"`)
	case len(i.Slots) > 0 && !validSlots(i.Slots):
		return Errorf(CodeInvalid, "an image needs two slots, each with a selection and a kernel argument of its own").
			WithHint("write --slot stable,copy1:root=/dev/mmcblk0p2 --slot stable,copy2:root=/dev/mmcblk0p3")
	}
	return nil
}

func validSlots(slots map[string]string) bool {
	seen := map[string]bool{}
	for selection, argument := range slots {
		set, mode, _ := strings.Cut(selection, ",")
		if !ValidID(set) || !ValidID(mode) || argument == "" || len(argument) > maxCheckTarget ||
			strings.ContainsFunc(argument, unicode.IsSpace) || seen[argument] {
			return false
		}
		seen[argument] = true
	}
	return len(slots) == 2
}
