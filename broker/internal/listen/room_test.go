package listen

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// inStep gives bytes a while after they are asked for, so that many that read are at the same point of their frames.
type inStep struct{ io.Reader }

func (r inStep) Read(b []byte) (int, error) {
	time.Sleep(time.Millisecond) // of a synctest bubble
	return r.Reader.Read(b)
}

// TestFramesNeverWaitInACircle: frames that come at the same time, and are together many times what requests may have, are all read, without
// a moment in which all that have begun wait for what the others have (L7).
func TestFramesNeverWaitInACircle(t *testing.T) {
	for what, size := range map[string]int{"a few fit": 300 << 10, "one fits": 700 << 10, "none fits": 1200 << 10} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const senders, frames = 40, 2
				one := append(binary.BigEndian.AppendUint32(nil, uint32(size)), make([]byte, size)...)
				room, begin := newRoom(1<<20), time.Now()
				var wg sync.WaitGroup
				for range senders {
					wg.Go(func() {
						fr := &frameReader{r: inStep{bytes.NewReader(bytes.Repeat(one, frames))}, limit: size, room: room, arm: func(int) {}}
						for range frames {
							f, err := fr.next(context.Background())
							if err != nil {
								t.Error(err)
								return
							}
							f.Release()
						}
					})
				}
				wg.Wait()
				if u := room.usage(); u.Used != 0 || u.Waiting != 0 {
					t.Errorf("%+v at the end", u)
				}
				// Each frame is read in a few steps of a millisecond: nobody has waited for anything else.
				if took := time.Since(begin); took > senders*frames*10*time.Millisecond {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}

// watched says what a room has out whenever bytes are read.
type watched struct {
	io.Reader
	room *room
	used []int64
}

func (r *watched) Read(b []byte) (int, error) {
	r.used = append(r.used, r.room.usage().Used)
	return r.Reader.Read(b)
}

// TestLargeFramesTakeAllAtOnceWhileThereIsMuch: what a connection has sent before is believed of its next frame, but for no more than 4 MiB
// while less than half of the memory is free: clients that announce and send nothing would have all of it (L2).
func TestLargeFramesTakeAllAtOnceWhileThereIsMuch(t *testing.T) {
	const size, buffer = 10 << 20, 16 << 20
	one := append(binary.BigEndian.AppendUint32(nil, size), make([]byte, size)...)
	for _, c := range []struct{ others, want int64 }{{0, buffer}, {40 << 20, buffer}, {60 << 20, mostFirst}} {
		room := newRoom(128 << 20)
		r := &watched{Reader: io.MultiReader(bytes.NewReader(one), bytes.NewReader(one)), room: room}
		fr := &frameReader{r: r, limit: size, room: room, arm: func(int) {}}
		for i := range 2 {
			if i == 1 {
				r.used = nil
				if !room.whole.TryAcquire(c.others) {
					t.Fatal("others have no room")
				}
			}
			f, err := fr.next(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			f.Release()
		}
		if got := r.used[1] - c.others; got != c.want { // after the prefix
			t.Errorf("others have %d MiB: %d bytes were taken before the first came, want %d", c.others>>20, got, c.want)
		}
	}
}

func TestSmallFramesDoNotQueueBehindLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // which fails if the read blocks
		room := newRoom(1 << 20)
		room.whole.TryAcquire(room.whole.Size())
		fr := &frameReader{r: bytes.NewReader(bytes.Repeat([]byte{0, 0, 0, 1, 7}, 3)), limit: 1, room: room, arm: func(int) {}}
		first, err := fr.next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		first.Release()
		if _, err := fr.next(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := fr.next(ctx); err == nil {
			t.Error("a connection holds two frames beyond the budget")
		}
	})
}
