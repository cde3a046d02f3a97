package meta

import (
	"encoding/binary"
	"fmt"

	"github.com/streambus/streambus/engine/batch"
)

// Encoding of the records about brokers and replicas. The format is described in record.go.

const (
	bitFenced = 1 << iota
	bitShuttingDown
)

func appendBroker(dst []byte, k kind, b *Broker) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(b.ID))
	if k == brokerRemoved {
		return dst
	}
	state := bit(b.Fenced)*bitFenced | bit(b.ShuttingDown)*bitShuttingDown
	if k == brokerChanged {
		return append(dst, state)
	}
	dst = append(append(dst, b.Directory[:]...), b.Incarnation[:]...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(b.Epoch))
	dst = append(appendString(appendString(dst, b.PeerListener), b.Rack), state)
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(b.Endpoints)))
	for _, e := range b.Endpoints {
		dst = appendString(appendString(dst, e.Listener), e.Host)
		dst = appendString(binary.BigEndian.AppendUint16(dst, e.Port), e.Protocol)
	}
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(b.Features)))
	for _, name := range sortedKeys(b.Features) {
		r := b.Features[name]
		dst = binary.BigEndian.AppendUint16(appendString(dst, name), uint16(r.Min))
		dst = binary.BigEndian.AppendUint16(dst, uint16(r.Max))
	}
	return dst
}

func (d *decoder) broker(k kind) *Broker {
	b := &Broker{ID: int32(d.u32())}
	if k == brokerRemoved {
		return b
	}
	if k == brokerRegistered {
		b.Directory, b.Incarnation, b.Epoch, b.PeerListener, b.Rack = d.uuid(), d.uuid(), int64(d.u64()), d.string(), d.string()
	}
	state := d.u8()
	b.Fenced, b.ShuttingDown = state&bitFenced != 0, state&bitShuttingDown != 0
	d.bad = d.bad || state > bitFenced|bitShuttingDown || b.Epoch < 0 || b.ID < 0
	if k == brokerChanged {
		return b
	}
	for range d.u16() {
		if d.short {
			break
		}
		b.Endpoints = append(b.Endpoints, Endpoint{Listener: d.string(), Host: d.string(), Port: d.u16(), Protocol: d.string()})
	}
	for range d.u16() {
		if d.short {
			break
		}
		if b.Features == nil {
			b.Features = map[string]Range{}
		}
		b.Features[d.string()] = Range{int16(d.u16()), int16(d.u16())}
	}
	return b
}

func appendPlaced(dst []byte, placed []Placement) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(placed)))
	for _, p := range placed {
		for _, v := range []int32{p.Partition, p.Leader, int32(p.Epoch), p.PartitionEpoch} {
			dst = binary.BigEndian.AppendUint32(dst, uint32(v))
		}
		for _, list := range [][]int32{p.Brokers, p.ISR, p.Eligible, p.Adding, p.Removing} {
			dst = append(dst, byte(len(list)))
			for _, b := range list {
				dst = binary.BigEndian.AppendUint32(dst, uint32(b))
			}
		}
	}
	return dst
}

// MaxReplicas limits the replicas of one partition.
const MaxReplicas = 255

func (d *decoder) placed() (out []Placement) {
	brokers := func() (list []int32) {
		for range d.u8() {
			list = append(list, int32(d.u32()))
		}
		return list
	}
	for range d.u16() {
		if d.short {
			break
		}
		p := Placement{Partition: int32(d.u32())}
		p.Leader, p.Epoch, p.PartitionEpoch = int32(d.u32()), batch.Epoch(d.u32()), int32(d.u32())
		p.Brokers, p.ISR, p.Eligible, p.Adding, p.Removing = brokers(), brokers(), brokers(), brokers(), brokers()
		d.bad = d.bad || p.Leader < NoBroker || p.Epoch < 0 || p.PartitionEpoch < 0
		out = append(out, p)
	}
	return out
}

// appendRecords encodes a sequence of length-prefixed records: the data of an entry, or a whole state.
func appendRecords(dst []byte, recs []record) ([]byte, error) {
	for n := range recs {
		begin := len(dst)
		var err error
		if dst, err = recs[n].encode(append(dst, 0, 0, 0, 0)); err != nil {
			return nil, err
		}
		binary.BigEndian.PutUint32(dst[begin:], uint32(len(dst)-begin-4))
	}
	return dst, nil
}

// decodeRecords is the inverse of appendRecords. Errors: errRecord.
func decodeRecords(b []byte) (recs []record, err error) {
	for len(b) > 0 {
		if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
			return nil, fmt.Errorf("%w: truncated record of %d bytes", errRecord, len(b))
		}
		end := 4 + int(binary.BigEndian.Uint32(b))
		r, err := decodeRecord(b[4:end])
		if err != nil {
			return nil, err
		}
		recs, b = append(recs, r), b[end:]
	}
	return recs, nil
}
