// The input of the matrix's producers. See ../matrix/programs/protocol.ts.
package main

import (
	"bufio"
	"os"
	"strings"
)

const partitions = 8

func rounds(yield func(value string, commits bool) bool) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		value, end, _ := strings.Cut(lines.Text(), " ")
		if !yield(value, end == "commit") {
			return
		}
	}
}
