package format

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// Object is the entry of an object of record batches. It covers the offsets [Base, End).
type Object struct {
	Base         batch.Offset `json:"base"`
	End          batch.Offset `json:"end"`
	Stamp        Stamp        `json:"stamp"`
	Size         int64        `json:"size"`
	MaxTimestamp int64        `json:"max_timestamp"`
	Uploaded     int64        `json:"uploaded,omitempty"`   // in ms; retention uses it if the timestamps are implausible
	TableSize    int64        `json:"table_size,omitempty"` // 0 if there is no table
	CRC          uint32       `json:"crc32c"`               // of the table or, without one, of the only chunk
	Level        int          `json:"level,omitempty"`      // how often its records were merged into a larger object
	// Clipped means that a repair has lowered End, so the object also has batches of the next entry.
	Clipped bool `json:"clipped,omitempty"`
}

// Counted returns the object's size for retention. A clipped object does not count, because retention would delete too
// much if records counted twice.
func (o Object) Counted() int64 {
	if o.Clipped {
		return 0
	}
	return o.Size
}

// PageRef is a manifest's entry for a page. It sums up the page's objects.
type PageRef struct {
	Base         batch.Offset `json:"base"`
	End          batch.Offset `json:"end"`
	Stamp        Stamp        `json:"stamp"`
	Size         int64        `json:"size"`
	MaxTimestamp int64        `json:"max_timestamp"`
	CRC          uint32       `json:"crc32c"` // of the encoded page
	// Lost means that there is no such page. Stamp is that of an earlier manifest, which was unreadable and has the entries.
	Lost bool `json:"lost,omitempty"`
	// Clipped is the part of Size that is in clipped objects. A broker of release 0.3 drops it.
	Clipped int64 `json:"clipped,omitempty"`
}

// EpochStart is the first offset of a leader epoch.
type EpochStart struct {
	Epoch batch.Epoch  `json:"epoch"`
	Start batch.Offset `json:"start"`
}

// OpenTxn is a transaction with records in a manifest's objects, and its marker beyond them. Only decided transactions are
// uploaded, so a log that continues at the end of the objects can supply the marker.
type OpenTxn struct {
	ProducerID batch.ProducerID    `json:"producer_id"`
	Epoch      batch.ProducerEpoch `json:"producer_epoch"`
	Aborted    bool                `json:"aborted,omitempty"`
}

// Marker returns the batch that ends the transaction.
func (t OpenTxn) Marker(coordinatorEpoch int32, now time.Time) batch.Batch {
	outcome := batch.Commit
	if t.Aborted {
		outcome = batch.Abort
	}
	return batch.EndTxnMarker(outcome, t.ProducerID, t.Epoch, coordinatorEpoch, now)
}

// Manifest lists a partition's objects in offset order: first those in Pages, then Objects. Entries do not overlap, and
// there are no records in a gap between them.
type Manifest struct {
	Stamp   Stamp        `json:"stamp"`
	Pages   []PageRef    `json:"pages,omitempty"`
	Objects []Object     `json:"objects,omitempty"`
	Epochs  []EpochStart `json:"epochs,omitempty"`
	Open    []OpenTxn    `json:"open,omitempty"`
	// Cleaned is where compaction had ended when the log was last uploaded as a whole. An older broker drops it, which
	// costs one more such upload.
	Cleaned batch.Offset `json:"cleaned,omitempty"`
}

// Page holds entries that have moved out of the manifests.
type Page struct {
	Objects []Object `json:"objects"`
}

const (
	// MaxManifestObjects is the number of entries beyond which a leader moves some to a page.
	MaxManifestObjects = 512
	// PageObjects is the number of entries in a page.
	PageObjects = 256
	// MaxManifestBytes is the most that a reader should accept for a manifest or a page.
	MaxManifestBytes = 32 << 20
	// maxTableBytes bounds what a reader allocates for a table. An object of nothing but aborts stays below it.
	maxTableBytes = MaxObjectBytes
)

// Spill moves up to PageObjects of the oldest entries, of which there must be one, to a new page, and returns the encoded
// page. It does not write to the slices of m, which an older manifest may share.
func (m *Manifest) Spill(stamp Stamp) (page []byte) {
	n := min(len(m.Objects), PageObjects)
	ref, page := NewPage(m.Objects[:n], stamp)
	m.Pages, m.Objects = append(slices.Clip(m.Pages), ref), m.Objects[n:]
	return page
}

// NewPage encodes a page of at least one object, and returns its entry.
func NewPage(objects []Object, stamp Stamp) (ref PageRef, page []byte) {
	page = seal(Page{objects})
	return summarize(objects, stamp, page), page
}

func summarize(objects []Object, stamp Stamp, page []byte) PageRef {
	r := PageRef{objects[0].Base, objects[len(objects)-1].End, stamp, SizeOf(objects), math.MinInt64, checksum(page), false,
		ClippedSizeOf(objects)}
	for _, o := range objects {
		r.MaxTimestamp = max(r.MaxTimestamp, o.MaxTimestamp)
	}
	return r
}

// SizeOf returns the total size of the objects.
func SizeOf(objects []Object) (size int64) {
	for _, o := range objects {
		size += o.Size
	}
	return size
}

// ClippedSizeOf returns the total size of the objects that are clipped.
func ClippedSizeOf(objects []Object) (size int64) {
	for _, o := range objects {
		size += o.Size - o.Counted()
	}
	return size
}

// Bytes returns the size of the manifest's objects, each as Object.Counted.
func (m *Manifest) Bytes() int64 {
	size := SizeOf(m.Objects) - ClippedSizeOf(m.Objects)
	for _, p := range m.Pages {
		size += max(p.Size-p.Clipped, 0)
	}
	return size
}

// Encode returns the manifest's bytes.
func (m *Manifest) Encode() []byte { return seal(m) }

// DecodeManifest decodes the manifest with the given stamp.
func DecodeManifest(stamp Stamp, b []byte) (*Manifest, error) {
	m := new(Manifest)
	if err := unseal(b, m); err != nil {
		return nil, err
	}
	if m.Stamp != stamp {
		return nil, corrupt("it holds manifest %s", m.Stamp)
	}
	end := batch.Offset(0)
	for _, p := range m.Pages {
		if p.Base < end || p.End <= p.Base || p.Size <= 0 || p.Clipped < 0 {
			return nil, corrupt("page %s is out of order", p.Stamp)
		}
		end = p.End
	}
	for i, e := range m.Epochs {
		if i > 0 && (e.Epoch <= m.Epochs[i-1].Epoch || e.Start < m.Epochs[i-1].Start) {
			return nil, corrupt("leader epoch %d is out of order", e.Epoch)
		}
	}
	if err := checkObjects(m.Objects, end); err != nil {
		return nil, err
	}
	return m, nil
}

// ReadPage reads the entries that ref stands for. get returns the bytes of an object. Errors: get's, ErrCorrupt, ErrVersion.
func ReadPage(p Partition, ref PageRef, get func(name string) ([]byte, error)) (*Page, error) {
	name := p.Page(ref.Stamp)
	if ref.Lost {
		name = p.Manifest(ref.Stamp)
	}
	b, err := get(name)
	if err != nil {
		return nil, err
	} else if !ref.Lost {
		return DecodePage(ref, b)
	}
	m, err := DecodeManifest(ref.Stamp, b)
	if err != nil {
		return nil, err
	}
	var all []Object
	for _, older := range m.Pages {
		if older.Lost && older.Stamp.Compare(ref.Stamp) >= 0 {
			return nil, corrupt("manifest %s references the later %s", ref.Stamp, older.Stamp)
		}
		if older.End > ref.Base && older.Base < ref.End {
			page, err := ReadPage(p, older, get)
			if err != nil {
				return nil, err
			}
			all = append(all, page.Objects...)
		}
	}
	all = slices.DeleteFunc(append(all, m.Objects...), func(o Object) bool { return o.End <= ref.Base || o.Base >= ref.End })
	if n := len(all); n > 0 && all[n-1].End > ref.End {
		all[n-1].End, all[n-1].Clipped = ref.End, true
	}
	return &Page{all}, nil
}

// DecodePage decodes the page that ref describes.
func DecodePage(ref PageRef, b []byte) (*Page, error) {
	p := new(Page)
	if err := unseal(b, p); err != nil {
		return nil, err
	}
	ref.Clipped = ClippedSizeOf(p.Objects)
	if len(p.Objects) == 0 || summarize(p.Objects, ref.Stamp, b) != ref {
		return nil, corrupt("the page does not match the manifest's entry")
	}
	if err := checkObjects(p.Objects, 0); err != nil {
		return nil, err
	}
	return p, nil
}

func checkObjects(objects []Object, end batch.Offset) error {
	for _, o := range objects {
		if o.Base < end || o.End <= o.Base || o.Size < batch.HeaderSize || o.Size > math.MaxInt32 ||
			o.TableSize < 0 || o.TableSize > maxTableBytes || o.Level < 0 {
			return corrupt("the entry at offset %d is invalid", o.Base)
		}
		end = o.End
	}
	return nil
}

// envelope is the JSON form of every object but record batches, tables and backups.
type envelope struct {
	Version int             `json:"version"`
	CRC     uint32          `json:"crc32c"` // of Body
	Body    json.RawMessage `json:"body"`
}

func (e envelope) encode() []byte {
	return fmt.Appendf(nil, `{"version":%d,"crc32c":%d,"body":%s}`+"\n", e.Version, e.CRC, e.Body)
}

func seal(v any) []byte {
	body, err := json.Marshal(v)
	if err != nil {
		panic(err) // none of the types can fail
	}
	return envelope{Version, checksum(body), body}.encode()
}

func unseal(b []byte, v any) error {
	var e envelope
	if err := json.Unmarshal(b, &e); err != nil {
		return corrupt("invalid JSON")
	}
	if e.Version > Version {
		return fmt.Errorf("%w: version %d", ErrVersion, e.Version)
	}
	if e.Version != Version || checksum(e.Body) != e.CRC || !slices.Equal(e.encode(), b) {
		return corrupt("it fails its checksum")
	}
	if err := json.Unmarshal(e.Body, v); err != nil {
		return corrupt("%v", err)
	}
	return nil
}
