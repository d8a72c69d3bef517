package main

import (
	"encoding/json"
	"hash/crc32"
	"os"
	"sync"
	"sync/atomic"
)

// input is a record as Ottla's HTTP API takes and returns it. Its value is JSON.
type input struct {
	Key     string          `json:"key"`
	Value   json.RawMessage `json:"value"`
	Headers []header        `json:"headers"`
}

type header struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

var loadInputs = sync.OnceValue(func() (inputs []input) {
	file, err := os.Open(*inputFile)
	check(err, "open the input")
	defer file.Close()
	for lines := json.NewDecoder(file); lines.More(); {
		var next input
		check(lines.Decode(&next), "read the input")
		inputs = append(inputs, next)
	}
	return inputs
})

// checksum is that of benchmarks/interfaces/inputs.py.
func (i *input) checksum() uint32 {
	sum := crc32.ChecksumIEEE([]byte(i.Key))
	sum = crc32.Update(sum, crc32.IEEETable, i.Value)
	for _, header := range i.Headers {
		sum = crc32.Update(sum, crc32.IEEETable, []byte(header.Name+header.Value))
	}
	return sum
}

// tally counts records and adds up their checksums, so their order does not matter.
type tally struct{ records, checksum atomic.Uint32 }

func (t *tally) add(record *input) {
	t.records.Add(1)
	t.checksum.Add(record.checksum())
}

func (t *tally) figures() map[string]float64 {
	return map[string]float64{"records": float64(t.records.Load()), "checksum": float64(t.checksum.Load())}
}
