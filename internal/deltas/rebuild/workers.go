package rebuild

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"io"
	"os"
	"runtime"
	"sync"

	"redflag/internal/base/durable"
	"redflag/internal/base/memory"
)

// task is a way to compress the input of a job.
type task struct {
	// name differs between tasks that give different output.
	name   string
	memory footprint
	// run writes to the empty file dst, and shows its program's output to moved.
	run func(ctx context.Context, dst *os.File, in *input, moved *progress) error
}

// resources are what jobs take: cores, and bytes of memory and of the disk.
type resources struct{ cores, memory, disk int64 }

func (r resources) plus(o resources) resources {
	return resources{r.cores + o.cores, r.memory + o.memory, r.disk + o.disk}
}

func (r resources) minus(o resources) resources {
	return resources{r.cores - o.cores, r.memory - o.memory, r.disk - o.disk}
}

func (r resources) holds(o resources) bool {
	return o.cores <= r.cores && o.memory <= r.memory && o.disk <= r.disk
}

// usualJobScratch is the bytes that suffice for the jobs of a package with xz at level 6, also with an opened kernel.
const usualJobScratch = 288 << 20

// diskForJobs returns the bytes on the disk that the jobs for a result of this length need, if one runs at a time and no
// piece is kept.
func (r *recipe) diskForJobs(length int64) int64 {
	const inputs = 3 // that of the running job, of the next, and of the block around it
	largest := largestJob(r.parts)
	output := min(largest, length)
	return min(inputs*largest, r.result) + output
}

// largestJob returns the most bytes of input that a job for these parts has.
func largestJob(parts []part) (most int64) {
	for _, p := range parts {
		length, _ := coders[p.coder].job(p.length)
		most = max(most, length, largestJob(p.parts))
	}
	return most
}

// spareResources returns what the machine can give to the jobs of a recipe whose result has this length, and the bytes
// for their pieces. Where the system does not say, one job runs at a time.
//
// The jobs get half of the spare memory, so that the machine's own programs can grow without ending the rebuild.
func spareResources(r *recipe, length int64, dir string) (jobs resources, forPieces int64) {
	spare, _ := memory.Spare(machine)
	free := max(durable.SpareSpace(dir)-r.diskForJobs(length)-length, 0)
	forPieces = min(mostPieces(length), free)
	return resources{cores: int64(runtime.GOMAXPROCS(0)), memory: (spare - r.ownMemory()) / 2, disk: free - forPieces}, forPieces
}

// workers runs jobs at low priority: always one, and more as far as its resources allow. One goroutine calls its methods.
type workers struct {
	pieces   *pieces
	progress *progress
	free     resources
	running  int
	// finished gets the resources of each job that ends.
	finished chan resources
	all      sync.WaitGroup
}

func newWorkers(spare resources, pieces *pieces, p *progress) *workers {
	return &workers{pieces: pieces, progress: p, free: spare, finished: make(chan resources, spare.cores)}
}

// acquire waits until a job can have these resources, or no other job runs.
func (w *workers) acquire(need resources) {
	for w.running > 0 && !w.free.holds(need) {
		w.free = w.free.plus(<-w.finished)
		w.running--
	}
	w.free = w.free.minus(need)
}

// setAside takes the bytes of memory for a program that is no job, until the caller calls release.
func (w *workers) setAside(bytes int64) (release func()) {
	need := resources{memory: bytes}
	w.acquire(need)
	return func() { w.free = w.free.plus(need) }
}

// start starts the job for an input, which it closes, unless an earlier rebuild has left its output. When its turn in out
// has come, the output is shown to written.
func (w *workers) start(ctx context.Context, in *input, out *ordered, written func(*io.SectionReader)) error {
	name := hex.EncodeToString(in.sum.Sum(nil))
	result, found := w.pieces.find(name)
	var err error
	var done <-chan struct{}
	if found {
		in.close()
	} else {
		done = w.run(resources{cores: 1, memory: in.task.memory.of(in.length), disk: 2 * in.length}, func() {
			defer in.close()
			result, err = w.pieces.make(name, func(dst *os.File) error { return in.task.run(ctx, dst, in, w.progress) })
		})
	}
	return out.later(done, func(dst io.Writer) error {
		if err != nil {
			return err
		}
		return result.use(func(src *io.SectionReader) error {
			written(src)
			return copyOf(src)(dst)
		})
	})
}

// run starts a job as soon as it can have its resources, and returns a channel that is closed after it.
func (w *workers) run(need resources, job func()) <-chan struct{} {
	w.acquire(need)
	w.running++
	done := make(chan struct{})
	w.all.Go(func() {
		<-background(func() error { job(); return nil })
		close(done)
		w.finished <- need
	})
	return done
}

// input is the input of a job. It waits in a file, because a block of xz has up to 192 MiB.
type input struct {
	task   task
	file   *os.File
	length int64
	sum    hash.Hash // of the name of the task, and of the input
}

func (w *workers) newInput(t task) (*input, error) {
	file, err := w.pieces.createTemp()
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	sum.Write([]byte(t.name + "\n"))
	return &input{task: t, file: file, sum: sum}, nil
}

// Write implements io.Writer.
func (in *input) Write(p []byte) (int, error) {
	n, err := in.file.Write(p)
	in.length += int64(n)
	in.sum.Write(p[:n])
	return n, err
}

func (in *input) content() *io.SectionReader { return io.NewSectionReader(in.file, 0, in.length) }

func (in *input) close() {
	_ = in.file.Close()
	discard(in.file.Name())
}
