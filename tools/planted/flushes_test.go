package planted

import "regexp"

// lostData matches the line in which TestFlush reports that a power cut lost something.
var lostData = regexp.MustCompile(`the power cut lost data.*`)

// removedFlush is an edit of a file under engine that removes one flush, and the strategy that must then lose data.
func removedFlush(name, strategy, file, old, new string) plan {
	powerCuts := test{
		pkg:     "engine/proof",
		run:     "^TestFlush$/ext4/^" + strategy + "$",
		flags:   []string{"-tags=iouring,e2e", "-ldflags=-checklinkname=0", "-v"}, // -v shows a skip
		failure: lostData,
	}
	return plan{powerCuts, []bug{{name, []edit{{"engine/" + file, old, new}}}}}
}

var flushes = []plan{
	removedFlush("lone-frame", "uring-shared", "internal/uring/alone.go", "disk.Syscalls{}.Write(write.write)",
		"write.write.Err = write.write.File.WriteVec(write.write.Bufs, write.write.Off)\n_ = disk.PageSize"),
	removedFlush("lone-frame-on-the-ring", "uring-linked", "internal/uring/alone.go", "r.async = true", "r.async, r.durable = true, false"),
	removedFlush("RWF_DSYNC", "uring-linked", "internal/uring/ring.go", "e.OpcodeFlags = rwfDsync", "e.OpcodeFlags = 0"),
	removedFlush("link", "uring-linked", "internal/uring/ring.go", "e.Flags = sqeLink", "e.Flags = 0"),
	removedFlush("linked-sync", "uring-linked", "internal/uring/commit.go", "if op.Durable && op.Extends {",
		"if op.Durable = op.Durable && !op.Extends; false {"),
	removedFlush("shared-sync", "uring-shared", "write_place.go", "if !s.write.Durable {", "if false {"),
	removedFlush("shared-sync-of-one-log", "uring-shared", "internal/commit/writer.go", "w.q.Sync(w.syncs)", "w.q.Sync(w.syncs[:2])"),
	removedFlush("shared-sync-of-the-frame", "uring-shared", "internal/commit/writer.go", "w.q.Sync(w.syncs)", "w.q.Sync(w.syncs[1:])"),
	removedFlush("buffered-placing", "uring-buffered", "write_place.go", "s.bytes)\n\tt.syncLater(&s.write)", "s.bytes)"),
	removedFlush("large-frame", "uring-shared", "internal/commit/writer.go", "frameOnly {\n\t\treturn f.Sync()", "frameOnly {\n\t\treturn nil"),
	removedFlush("fallback-frame", "fallback", "internal/commit/writer.go", "frameOnly {\n\t\treturn f.Sync()", "frameOnly {\n\t\treturn nil"),
	removedFlush("fallback-shared-sync", "fallback", "disk/queue.go", "{ return op.File.Sync() }", "{ return nil }"),
	removedFlush("threads-sync", "threads-linked", "disk/queue.go", "op.Err == nil && op.Durable {", "op.Err == nil && op.Durable && !op.Extends {"),
	removedFlush("threads-frame", "threads-shared", "disk/queue.go", "op.Err == nil && op.Durable {", "op.Err == nil && op.Durable && op.Extends {"),
	removedFlush("fdatasync", "fallback", "disk/os_linux.go", "unix.Fdatasync(o.fd)", "error(nil)"),
	removedFlush("checkpoint-segments", "uring-shared", "checkpoint.go", "disk.SyncAll(c.e.o.FS, files)", "error(nil)"),
	removedFlush("checkpoint-relaxed", "fallback-relaxed", "checkpoint.go", "disk.SyncAll(c.e.o.FS, files)", "error(nil)"),
	removedFlush("checkpoint-name", "fallback", "internal/commit/checkpoint.go", "return d.SyncDir(path.Dir(name))", "_ = path.Dir\n\treturn nil"),
	removedFlush("replaced-file", "fallback", "disk/replace.go", "err = f.Sync()", "err = nil"),
	removedFlush("interval", "uring-relaxed", "write_publish.go", "if p.seg.Size() > 0 && !p.seg.Sealed() {", "if false {"),
}
