package reply

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Identified is a Record that can carry a correlation ID.
type Identified interface {
	Record
	// ID returns the ID at own, which the other record has at peer.
	ID(own, peer plan.Locator) []byte
}

// Rules turns the records of one replies(…) flow into the arguments of a Matcher. It is safe for concurrent use.
type Rules struct {
	flow            *plan.Replies
	when, replyWhen Conditions
	outputs         []plan.Output
	expect          []Conditions   // by output
	itemLists       []plan.Locator // see itemLists
}

// NewRules compiles the conditions of a flow.
func NewRules(flow *plan.Replies) *Rules {
	r := &Rules{flow: flow, when: Compile(flow.When), replyWhen: Compile(flow.ReplyWhen), outputs: flow.Outputs()}
	for _, o := range r.outputs {
		r.expect = append(r.expect, Compile(o.Expect))
	}
	r.itemLists = itemLists(flow)
	return r
}

// itemLists returns the parts of a request that may list the values of the flow's distinct part, the likeliest first:
// those that expect compares it with, the same field in the items that count names, and those items themselves.
func itemLists(flow *plan.Replies) (lists []plan.Locator) {
	if flow.Distinct.Kind == "" || flow.Count == nil {
		return nil
	}
	for _, o := range flow.Outputs() {
		for _, c := range o.Expect {
			if c.Part == flow.Distinct && c.Op == "in" && c.Request.Kind != "" {
				lists = append(lists, c.Request)
			}
		}
	}
	items := flow.Count.Part
	if len(lists) > 0 || items.Kind == "" {
		return lists
	}
	if items.Kind == "field" && flow.Distinct.Kind == "field" {
		lists = append(lists, plan.Locator{Kind: "field", Name: items.Name + "[]." + flow.Distinct.Name})
	}
	return append(lists, items)
}

// repeats returns the values that the request lists more than once, as a cart may have one SKU twice.
func (r *Rules) repeats(rec Record) (repeats [][]byte) {
	var values []json.RawMessage
	for _, list := range r.itemLists {
		if json.Unmarshal(rec.Part(list), &values) == nil && len(values) > 0 {
			break
		}
	}
	seen := map[string]bool{}
	for _, value := range values {
		var text string
		if value[0] == '"' && json.Unmarshal(value, &text) == nil {
			value = []byte(text)
		}
		item := compact(value)
		if seen[string(item)] {
			repeats = append(repeats, item)
		}
		seen[string(item)] = true
	}
	return repeats
}

// compact removes the spacing from a JSON object or array, because the application may encode it again.
func compact(part []byte) []byte {
	var out bytes.Buffer
	if len(part) == 0 || (part[0] != '{' && part[0] != '[') || json.Compact(&out, part) != nil {
		return part
	}
	return out.Bytes()
}

// Request returns what a record expects. The caller sets the slot and the time.
func (r *Rules) Request(rec Identified) Request {
	request := Request{ID: rec.ID(r.flow.Request, r.flow.Reply), Filtered: !r.when.Hold(rec)}
	if request.Filtered {
		return request
	}
	request.Want = wanted(r.flow.Count, rec)
	if request.Want > 1 {
		request.Repeats = r.repeats(rec)
	}
	// Saved has a section for each output. All but the last have their length as a prefix.
	for i, expect := range r.expect {
		section := expect.Save(rec)
		if i < len(r.expect)-1 {
			request.Saved = binary.AppendUvarint(request.Saved, uint64(len(section)))
		}
		request.Saved = append(request.Saved, section...)
	}
	return request
}

// section returns the part of Request.Saved that starts with the section of an output.
func (r *Rules) section(saved []byte, output int) []byte {
	for i := range len(r.expect) - 1 {
		length, n := binary.Uvarint(saved)
		if i == output {
			return saved[n:]
		}
		saved = saved[n+int(length):]
	}
	return saved
}

// wanted returns the number of replies that a request expects, or -1 if its part is neither a count nor a list. An absent
// part stands for 0, because Protobuf omits empty lists and zeros.
func wanted(count *plan.ReplyCount, rec Record) int32 {
	switch {
	case count == nil:
		return 1
	case count.Part.Kind == "":
		return int32(count.Fixed)
	}
	part := rec.Part(count.Part)
	var items []json.RawMessage
	if part == nil || json.Unmarshal(part, &items) == nil {
		return int32(len(items))
	}
	n, err := strconv.Atoi(string(part))
	if err != nil || n < 0 || n > plan.MaxReplyCount {
		return -1
	}
	return int32(n)
}

// Reply describes a record of the flow's output with the given index, unless reply_when excludes it. The caller sets the
// partition and the offset.
func (r *Rules) Reply(output int, rec Identified) (_ Reply, ok bool) {
	if !r.replyWhen.Hold(rec) {
		return Reply{}, false
	}
	o, distinct := &r.outputs[output], r.flow.Distinct
	var item []byte
	if distinct.Kind != "" {
		item = compact(rec.Part(distinct))
	}
	check := func(saved []byte) string {
		if distinct.Kind != "" && item == nil {
			return fmt.Sprintf("it has no %s, which distinct names", distinct)
		}
		return r.expect[output].Violation(rec, r.section(saved, output))
	}
	return Reply{ID: rec.ID(o.Reply, r.flow.Request), Item: item, Topic: o.Topic, Diverted: output > 0, Check: check}, true
}
