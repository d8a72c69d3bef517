// Judges histories of partitions with a key index by Porcupine.
//
// Standard input has one JSON object per history, as in simulation/checks/key_history.py. For each,
// one line is printed: Ok, Illegal, or Unknown if the search timed out.
//
// The model's state is the length of a prefix of the final log. A write must append the records
// that follow, a read must agree with the prefix, and the prefix must finally be the whole log.
// Nothing expires.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

const absent = -1

type change struct {
	Key, Name string
	Deletes   bool
}

type entry struct {
	Offset int64
	Change change
}

type operation struct {
	Type, Key, Outcome              string
	Called, Returned                int64
	Offset, Expected, After, Before int64
	Changes                         []change
	Conditions                      map[string]int64
	Found                           *entry
	Entries                         []entry
	HasChanged                      bool `json:"has_changed"`
	HasMore                         bool `json:"has_more"`
	NewestFirst                     bool `json:"newest_first"`
}

type history struct {
	Operations []operation
	Log        []entry
}

func last(prefix []entry, key string) entry {
	for _, each := range slices.Backward(prefix) {
		if each.Change.Key == key {
			if each.Change.Deletes {
				break
			}
			return each
		}
	}
	return entry{Offset: absent}
}

func (o operation) found() entry {
	if o.Found == nil {
		return entry{Offset: absent}
	}
	return *o.Found
}

func (o operation) appends(prefix, rest []entry) bool {
	if len(rest) < len(o.Changes) || o.Outcome == "written" && rest[0].Offset != o.Offset {
		return false
	}
	for index, each := range o.Changes {
		if rest[index] != (entry{rest[0].Offset + int64(index), each}) {
			return false
		}
	}
	for key, offset := range o.Conditions {
		if last(prefix, key).Offset != offset {
			return false
		}
	}
	return true
}

func (o operation) isPageOf(prefix []entry) bool {
	var wanted []entry
	for _, each := range prefix {
		if each.Change.Key == o.Key && o.After < each.Offset && each.Offset < o.Before {
			wanted = append(wanted, each)
		}
	}
	if o.NewestFirst {
		slices.Reverse(wanted)
	}
	if o.HasMore && len(o.Entries) > 0 {
		wanted = wanted[:min(len(wanted), len(o.Entries))]
	}
	return slices.Equal(wanted, o.Entries)
}

func (h history) step(state, input, _ any) (bool, any) {
	length, o := state.(int), input.(operation)
	prefix := h.Log[:length]
	switch o.Type {
	case "write":
		return o.appends(prefix, h.Log[length:]), length + len(o.Changes)
	case "conflict":
		return last(prefix, o.Key).Offset == o.Offset && o.Offset != o.Expected, length
	case "get":
		return last(prefix, o.Key) == o.found(), length
	case "wait":
		now := last(prefix, o.Key)
		hasChanged := now.Offset > o.After || now.Offset == absent && o.After != absent
		for _, each := range prefix { // A deletion counts only after the offset.
			if each.Change.Key == o.Key && now.Offset == absent && o.After != absent {
				hasChanged = each.Offset > o.After
			}
		}
		return hasChanged == o.HasChanged && (!hasChanged || now == o.found()), length
	case "page":
		return o.isPageOf(prefix), length
	case "end":
		return length == len(h.Log), length
	}
	panic("unknown type of operation: " + o.Type)
}

func (h history) check(timeout time.Duration) porcupine.CheckResult {
	isLogged := map[change]bool{}
	for _, each := range h.Log {
		isLogged[each.Change] = true
	}
	operations := []porcupine.Operation{
		{Input: operation{Type: "end"}, Call: math.MaxInt64, Return: math.MaxInt64},
	}
	for _, o := range h.Operations {
		if o.Outcome == "rejected" || o.Outcome == "unknown" && !isLogged[o.Changes[0]] {
			continue
		}
		operations = append(operations, porcupine.Operation{Input: o, Call: o.Called, Return: o.Returned})
	}
	model := porcupine.Model{Init: func() any { return 0 }, Step: h.step}
	return porcupine.CheckOperationsTimeout(model, operations, timeout)
}

func main() {
	timeout := flag.Duration("timeout", time.Minute, "of the search in one history")
	flag.Parse()
	for decoder := json.NewDecoder(os.Stdin); ; {
		var h history
		if err := decoder.Decode(&h); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		fmt.Println(h.check(*timeout))
	}
}
