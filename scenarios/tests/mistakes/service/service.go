// Package service reads the topic `orders` with franz-go.
package service

import (
	"context"
	"log"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ChosenMistake returns the program's argument, or "" for the twin.
func ChosenMistake(names ...string) string {
	if len(os.Args) < 2 {
		return ""
	}
	if !slices.Contains(names, os.Args[1]) {
		log.Fatalf("unknown mistake %s; expected one of %v", os.Args[1], names)
	}
	return os.Args[1]
}

// Must ends the process after an error. The next one starts at the committed offsets.
func Must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Connect returns a member of the group, without automatic commits.
func Connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options,
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
	)...)
	Must(err)
	return client
}

// Take waits for the next orders. Rebalances happen only during this call.
func Take(client *kgo.Client) []*kgo.Record {
	for {
		client.AllowRebalance()
		fetches := client.PollRecords(context.Background(), 10)
		Must(fetches.Err())
		if !fetches.Empty() {
			return fetches.Records()
		}
	}
}

// Publish writes an invoice for each order, and waits for all results.
func Publish(client *kgo.Client, orders []*kgo.Record) error {
	var invoices []*kgo.Record
	for _, order := range orders {
		invoices = append(invoices, &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value})
	}
	return client.ProduceSync(context.Background(), invoices...).FirstErr()
}

// Commit commits the orders and all earlier ones of their partitions, or ends the process.
func Commit(client *kgo.Client, orders []*kgo.Record) {
	Must(client.CommitRecords(context.Background(), orders...))
}
