package produce

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// batchMeter measures each batch as the client compresses it. The client's own hook for batches would start a goroutine
// for every response.
type batchMeter struct {
	// compressor is nil without compression.
	compressor kgo.Compressor
	to         *measure.Wire
	// sent tells the partitioner that a batch has ended.
	sent *atomic.Bool
}

// Compress implements kgo.Compressor. The client sends src unless the result is shorter.
func (m batchMeter) Compress(dst *bytes.Buffer, src []byte, flags ...kgo.CompressFlag) (out []byte, codec kgo.CompressionCodecType) {
	m.sent.Store(true)
	var took time.Duration
	if m.compressor != nil {
		begun := time.Now()
		out, codec = m.compressor.Compress(dst, src, flags...)
		took = time.Since(begun)
	}
	size := int64(len(src))
	sent := size
	if out != nil {
		sent = min(size, int64(len(out)))
	}
	m.to.Add(report.Wire{Batches: 1, UncompressedBytes: size, CompressedBytes: sent, MaxBatchBytes: size, CompressNs: int64(took)})
	return out, codec
}

// produceBytesHook counts the bytes of a client's produce requests.
type produceBytesHook struct{ to *measure.Wire }

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (h produceBytesHook) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, written int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.Produce {
		h.to.Add(report.Wire{ProduceBytes: int64(written)})
	}
}
