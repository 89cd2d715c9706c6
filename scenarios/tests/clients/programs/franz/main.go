// Writes an invoice for each order, exactly once, with franz-go.
package main

import (
	"context"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// An error ends the process, and the next one continues after the last transaction.
func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx := context.Background()
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.TransactionalID("billing-"+os.Getenv("KAFKA_TRIAL_INSTANCE")),
	)
	must(err)
	for {
		var invoices []*kgo.Record
		for _, order := range session.PollRecords(ctx, 10).Records() {
			invoices = append(invoices, &kgo.Record{Topic: "invoices", Key: order.Key, Value: order.Value})
		}
		if len(invoices) == 0 {
			continue
		}
		must(session.Begin())
		isWritten := session.ProduceSync(ctx, invoices...).FirstErr() == nil
		_, err := session.End(ctx, kgo.TransactionEndTry(isWritten))
		must(err)
	}
}
