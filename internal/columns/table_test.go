package columns

import "testing"

func TestTableRender(t *testing.T) {
	table := Table{Header: []string{"TOPIC", "LAG", "REASON"}, Right: []int{1}, Indent: " "}
	table.Add("café-orders", "1,200", "the group has no active members")
	table.Add("\x1b[1mlogs\x1b[0m", "0")
	for columns, want := range map[int]string{
		0: " TOPIC          LAG  REASON\n" +
			" café-orders  1,200  the group has no active members\n" +
			" \x1b[1mlogs\x1b[0m             0\n",
		40: " TOPIC          LAG  REASON\n" +
			" café-orders  1,200  the group has no\n" +
			"                     active members\n" +
			" \x1b[1mlogs\x1b[0m             0\n",
		30: " TOPIC   café-orders\n LAG     1,200\n REASON  the group has no\n         active members\n\n" +
			" TOPIC  \x1b[1mlogs\x1b[0m\n LAG    0\n",
	} {
		if got := table.Render(columns); got != want {
			t.Errorf("%d columns:\n%swant:\n%s", columns, got, want)
		}
	}
}

func TestWrapIndentsToTheLabel(t *testing.T) {
	const text = "three records were acknowledged and then lost"
	for columns, want := range map[int]string{0: "FAIL  " + text + "\n", 40: "FAIL  three records were acknowledged\n      and then lost\n"} {
		if got := Wrap("FAIL  ", text, columns); got != want {
			t.Errorf("%d columns: %q", columns, got)
		}
	}
}
