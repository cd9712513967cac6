package api

import (
	"reflect"
	"time"
)

// leastConfinedStep keeps a confined install from ending the scripts of packages half-way.
const leastConfinedStep = Duration(time.Minute)

// validateConfined lists what a confined install may have, so that it also refuses fields that are added later.
func (i *Install) validateConfined() error {
	if !i.Confined {
		return nil
	}
	refuse := func(what string) *Error {
		return Errorf(CodeInvalid, "a key that signs only patch sets cannot sign %s", what).WithHint("sign it with the targets keys")
	}
	if i.Kind() != InstallPatches {
		return refuse("a payload of type " + string(i.Kind()))
	}
	for _, c := range i.Checks {
		if c.Kind != CheckUnit && c.Kind != CheckTCP { // a request to any URL can start anything, too
			return refuse("a check of the kind " + string(c.Kind)).WithHint("use unit:NAME or tcp:HOST:PORT")
		}
	}
	if i.StepTimeout != 0 && i.StepTimeout < leastConfinedStep {
		return refuse("a step timeout of "+i.StepTimeout.String()).WithHint("use at least %s", leastConfinedStep)
	}
	rest := *i
	rest.Type, rest.Checks, rest.CheckWithin, rest.StepTimeout, rest.Reboot, rest.Confined = "", nil, 0, 0, "", false
	rest.ContactWithin = 0
	rest.CheckServices = false
	rest.RestartChecked = false
	rest.Irreversible = false
	if len(rest.Params) == 0 {
		rest.Params = nil
	}
	if !reflect.ValueOf(rest).IsZero() {
		return refuse("parameters, images or the options of other types")
	}
	return nil
}
