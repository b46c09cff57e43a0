// Reads operations on registers and counters as JSON from standard input, and asks Porcupine whether each key is linearizable.
// With an argument, it draws every illegal key into that directory.
package main

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"
)

type op struct {
	Key      string `json:"key"`
	F        string `json:"f"`
	Arg      int64  `json:"arg"`
	Expected int64  `json:"expected"`
	Out      int64  `json:"out"`
	Unknown  bool   `json:"isUnknown"`
	Call     int64  `json:"callUs"`
	Return   int64  `json:"endUs"`
	Client   int    `json:"client"`
}

// An operation without an answer never returns. Placing it after all others is the same as leaving it out.
var model = porcupine.Model{
	Init: func() interface{} { return int64(0) },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		now, o := state.(int64), input.(op)
		switch o.F {
		case "read":
			return o.Unknown || o.Out == now, now
		case "write":
			return true, o.Arg
		case "delete":
			return true, int64(0)
		case "add":
			return o.Unknown || o.Out == now+o.Arg, now + o.Arg
		case "cas":
			if now == o.Expected {
				return o.Unknown || o.Out == 1, o.Arg
			}
			return o.Unknown || o.Out == 0, now
		}
		panic("unknown operation " + o.F)
	},
	DescribeOperation: func(input, _ interface{}) string {
		o := input.(op)
		if o.Unknown {
			return fmt.Sprintf("%s(%d, %d) ?", o.F, o.Expected, o.Arg)
		}
		return fmt.Sprintf("%s(%d, %d) = %d", o.F, o.Expected, o.Arg, o.Out)
	},
}

func main() {
	var ops []op
	if err := json.NewDecoder(os.Stdin).Decode(&ops); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	byKey := map[string][]porcupine.Operation{}
	for _, o := range ops {
		end := o.Return
		if o.Unknown {
			end = math.MaxInt64 / 2
		}
		byKey[o.Key] = append(byKey[o.Key], porcupine.Operation{ClientId: o.Client, Input: o, Call: o.Call, Return: end})
	}
	verdicts := map[string][]string{"Ok": {}, "Illegal": {}, "Unknown": {}}
	for key, history := range byKey {
		result := porcupine.CheckOperationsTimeout(model, history, 30*time.Second)
		verdicts[string(result)] = append(verdicts[string(result)], key)
		if result == porcupine.Illegal && len(os.Args) > 1 {
			_, info := porcupine.CheckOperationsVerbose(model, history, 30*time.Second)
			_ = porcupine.VisualizePath(model, info, filepath.Join(os.Args[1], key+".html"))
		}
	}
	for _, keys := range verdicts {
		sort.Strings(keys)
	}
	_ = json.NewEncoder(os.Stdout).Encode(verdicts)
}
