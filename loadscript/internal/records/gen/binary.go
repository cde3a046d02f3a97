package gen

import (
	"encoding/binary"
	"errors"
	"strconv"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// binaryInt is an integer as Kafka's IntegerSerializer or LongSerializer writes it.
type binaryInt struct {
	digits part
	size   int
}

func (c compiler) binaryInt(v plan.Value) (part, error) {
	if len(v.List) != 1 {
		return nil, errors.New("gen: a binary integer needs one generator")
	}
	digits, err := c.plain(v.List[0])
	return binaryInt{digits, v.Size}, err
}

// append yields null if the generator yields no integer, as for an empty cell of a table.
func (p binaryInt) append(g *Values, dst []byte) []byte {
	start := len(dst)
	dst = p.digits.append(g, dst)
	n, err := strconv.ParseInt(string(dst[start:]), 10, 64)
	if err != nil {
		g.null = true
		return dst[:start]
	}
	return appendBigEndian(dst[:start], uint64(n), p.size)
}

// appendBigEndian appends the lowest 4 or 8 bytes of n.
func appendBigEndian(dst []byte, n uint64, size int) []byte {
	if size == 4 {
		return binary.BigEndian.AppendUint32(dst, uint32(n))
	}
	return binary.BigEndian.AppendUint64(dst, n)
}
