// Makes one assertion that fails, and one that never holds.
package main

import "github.com/antithesishq/antithesis-sdk-go/assert"

func main() {
	assert.Sometimes(false, "a total is large", nil)
	assert.Always(false, "a total is small", map[string]any{"total": 9})
}
