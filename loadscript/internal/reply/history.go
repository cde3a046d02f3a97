package reply

// minHistory is how many answered requests are remembered beyond their timeout, at least.
const minHistory = 500_000

// history holds the slots of answered requests whose timeout has passed, because an application that restarts may repeat
// its replies much later. It has two generations, and drops the older when the newer is full.
type history struct{ newer, older map[ID]int32 }

func (h *history) add(key ID, slot int32) {
	if h.newer == nil || len(h.newer) == minHistory {
		h.newer, h.older = map[ID]int32{}, h.newer
	}
	h.newer[key] = slot
}

func (h *history) find(key ID) (slot int32, ok bool) {
	if slot, ok = h.newer[key]; !ok {
		slot, ok = h.older[key]
	}
	return slot, ok
}

func (h *history) remove(key ID) {
	delete(h.newer, key)
	delete(h.older, key)
}
