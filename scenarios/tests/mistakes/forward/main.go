// Writes an invoice for each order, at least once.
package main

import (
	"log"

	"github.com/twmb/franz-go/pkg/kgo"

	"mistakes/service"
)

func main() {
	mistake := service.ChosenMistake("acks-one", "skip-failed-batch")

	var options []kgo.Opt
	if mistake == "acks-one" {
		options = []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}
	}
	client := service.Connect(options...)

	for {
		orders := service.Take(client)
		err := service.Publish(client, orders)
		if err != nil && mistake == "skip-failed-batch" {
			// The batch does not come again, and the next commit covers it.
			log.Printf("the batch is not committed: %v", err)
			continue
		}

		service.Must(err)
		service.Commit(client, orders)
	}
}
