package wire_test

import (
	"bytes"
	"fmt"
	"log"

	"github.com/streambus/streambus/wire"
)

// This example encodes a request as a client does, and decodes it as a broker does.
func Example() {
	var conn bytes.Buffer
	conn.Write(wire.AppendRequestFrame(nil,
		wire.RequestHeader{Key: wire.KeyDeleteGroups, Version: 2, CorrelationID: 7, ClientID: "cleanup", HasClientID: true},
		&wire.DeleteGroupsRequest{GroupIDs: []string{"billing", "audit"}}))

	frame, err := wire.ReadFrame(&conn, 1<<20, nil)
	if err != nil {
		log.Fatal(err)
	}
	header, body, err := wire.DecodeRequestHeader(frame)
	if err != nil {
		log.Fatal(err)
	}

	// The header says which message the body holds, and in which version.
	if err := wire.Supported(header.Key, header.Version); err != nil {
		log.Fatal(err)
	}
	request := wire.NewRequest(header.Key)
	if err := wire.Decode(request, header.Version, body); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s v%d from %s: %+v\n", header.Key, header.Version, header.ClientID, request)

	// Output: DeleteGroups v2 from cleanup: &{GroupIDs:[billing audit]}
}
