package fetch

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"sync"

	"redflag/trust"
)

// editedFiles remembers the files that have failed their verification since the agent's start, so that the agent does not hash
// them again until they change. It never remembers a success: every use of a file verifies it. It is safe for concurrent use.
type editedFiles struct {
	failures sync.Map // the editedFile for each signed SHA-256
}

// editedFile is a file as it was when its verification failed.
type editedFile struct {
	info fs.FileInfo
	err  error
}

// known returns the error of an earlier verification against sha256, if the file has not changed since. Otherwise it returns nil.
func (e *editedFiles) known(sha256 string, now fs.FileInfo) error {
	value, _ := e.failures.Load(sha256)
	then, ok := value.(editedFile)
	if ok && os.SameFile(then.info, now) && then.info.Size() == now.Size() && then.info.ModTime().Equal(now.ModTime()) {
		return then.err
	}
	return nil
}

// verify returns an error unless a file has the hash sha256. It does not move the file's offset.
func (e *editedFiles) verify(file *os.File, sha256 string) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if err := e.known(sha256, info); err != nil {
		return err
	}
	err = trust.CopyVerified(io.Discard, io.NewSectionReader(file, 0, info.Size()), info.Size(), sha256)
	if errors.Is(err, trust.ErrHash) {
		e.failures.Store(sha256, editedFile{info, err})
	}
	return err
}
