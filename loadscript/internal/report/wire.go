package report

// Wire is what the clients exchanged with the brokers, including the warm-up and retries.
type Wire struct {
	// ProduceBytes and FetchBytes are the sizes of produce requests and fetch responses, without TLS and TCP overhead.
	ProduceBytes int64 `json:"produce_bytes"`
	FetchBytes   int64 `json:"fetch_bytes"`
	Batches      int64 `json:"batches"`
	// UncompressedBytes and CompressedBytes are the sizes of the records in those batches, with keys and headers.
	UncompressedBytes int64 `json:"uncompressed_bytes"`
	CompressedBytes   int64 `json:"compressed_bytes"`
	// MaxBatchBytes is the size of the largest batch before compression.
	MaxBatchBytes int64 `json:"max_batch_bytes"`
	// CompressNs is the time that all producers together spent compressing.
	CompressNs int64 `json:"compress_ns"`
}
