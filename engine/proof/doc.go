// Package proof holds black-box tests that try to make the storage engine lose, change or invent data. They use only
// the public API and the disk interface, and know no file format. One model, the ledger (ledger_test.go), defines what
// they accept.
//
//	kill_test.go        a real process (package victim) killed at random times and at named points
//	power_test.go       ext4 and XFS images that lose power through the shutdown ioctl while the victim writes
//	flush_test.go       the real I/O paths on drives that drop unflushed writes (drive_test.go), with each sync strategy
//	group_test.go       a power cut that keeps any subset of one group's writes; power_test.go repeats it on ext4 and XFS
//	fault_test.go       every disk operation fails with every errno, once or permanently
//	leftover_test.go    a restart without a remount after a real write error; a log in a lower layer of overlayfs
//	full_test.go        a real 64 MiB file system is filled repeatedly
//	flip_test.go        every file is bit-flipped, truncated, zeroed, swapped and deleted
//	planted_test.go     planted disk and buffer-reuse bugs, which the ledger must catch
//	regression_test.go  minimized cases of the bugs that these tests found
//
// # Guarantees that the ledger checks after each restart
//
//	L1  Every acknowledged batch is present, byte for byte, at its acknowledged offset.
//	L2  Every batch present was appended, and none is duplicated.
//	L3  Offsets have no gaps, and each writer's batches appear in append order with none missing.
//	L4  A dropped log is gone. A log whose drop was interrupted is either complete or gone.
//	L5  After a commit-log write or sync fails, the engine acknowledges nothing. After a segment write or sync fails,
//	    it acknowledges nothing that is flushed once it has seen the failure. Resource exhaustion (disk space, file
//	    descriptors, memory) in any other operation does not fail the engine.
//	L6  The engine does not panic, hang or leak a file descriptor.
//	L7  The recovery plan predicts the start, and only the bytes that it names disappear (plan_test.go).
//
// Each randomized test prints its seed and a command that reproduces it. `make crash` runs the long versions.
package proof
