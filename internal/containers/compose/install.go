package compose

import (
	"cmp"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"redflag/api"
)

// stepTime is how long a script may run in addition to waiting for the services. One script pulls the
// images, possibly over a slow link.
const stepTime = time.Hour

// Complete checks the parameters for the bundle in dir, and fills in what operators sign with the bundle: its
// images, and a timeout that suits the parameters.
func Complete(how *api.Install, dir string) error {
	for _, name := range []string{"takeover", "remove", "detach"} {
		if value, set := how.Params[name]; set && value != "yes" && value != "no" && name+"="+value != "takeover=volumes" {
			return api.Errorf(api.CodeInvalid, "the parameter %s is %.40q", name, value).WithHint("write --param %s=yes, or leave it out", name)
		}
	}
	text := cmp.Or(how.Params["wait"], "0")
	wait, err := strconv.ParseUint(text, 10, 16)
	if err != nil || strconv.FormatUint(wait, 10) != text { // the shell reads 010 as octal
		return api.Errorf(api.CodeInvalid, "the parameter wait is %.40q", text).WithHint("write at most 65535 seconds: --param wait=900")
	}
	how.StepTimeout = cmp.Or(how.StepTimeout, api.Duration(stepTime+time.Duration(wait)*time.Second))
	images, err := os.ReadFile(filepath.Join(dir, fileImages))
	if err != nil {
		return err
	}
	for image := range strings.FieldsSeq(string(images)) {
		if _, err := api.PinnedImage(image); err == nil { // the mesh carries only images with a SHA-256 digest
			how.Images = append(how.Images, image)
		}
	}
	return nil
}
