package install

import "redflag/api"

// Register makes the engine use an installer of another package for a type of payload. Call it before the first job.
func (e *Engine) Register(kind api.InstallType, how Installer) {
	if e.registered == nil {
		e.registered = map[api.InstallType]Installer{}
	}
	e.registered[kind] = how
}

// installer returns the installer for the type of the job's payload.
func (e *Engine) installer(job *Job) (Installer, error) {
	file := FileInstaller{e.Store}
	switch kind := job.Spec().Kind(); kind {
	case api.InstallFile:
		return &file, nil
	case api.InstallArchive:
		return &archiveInstaller{file}, nil
	case api.InstallDeb:
		return &debInstaller{file, &e.Host}, e.Host.MayChangePackages()
	case api.InstallExec:
		return &execInstaller{archiveInstaller{file}, &e.Host}, nil
	case api.InstallSelf:
		return &selfInstaller{file, &e.Host}, nil
	case api.InstallModule:
		return &moduleInstaller{file, &e.Host}, nil
	case api.InstallMSI, api.InstallEXE:
		return &setupInstaller{FileInstaller: file}, nil
	case api.InstallRAUC, api.InstallSWUpdate:
		return &slotInstaller{file}, nil
	default:
		if how, ok := e.registered[kind]; ok {
			return how, nil
		}
		return nil, api.Failf(api.ErrorUnsupported, "this agent does not know the install type %q; update the agent first", kind)
	}
}
