// Copier copies the topic `in` to the topic `out`, at least once. After a failed write it exits without a commit.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...),
		kgo.ConsumerGroup("copier"),
		kgo.ConsumeTopics("in"),
		kgo.AutoCommitMarks(),
		kgo.DefaultProduceTopic("out"),
		kgo.AllowAutoTopicCreation(),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	for {
		fetches := client.PollRecords(ctx, 50)
		if ctx.Err() != nil {
			return
		}
		if err := fetches.Err(); err != nil {
			log.Print("a fetch failed: ", err)
		}
		records := fetches.Records()
		var copies []*kgo.Record
		for _, record := range records {
			copies = append(copies, &kgo.Record{Key: record.Key, Value: record.Value})
		}
		if err := client.ProduceSync(context.Background(), copies...).FirstErr(); err != nil {
			log.Fatal("a write failed: ", err)
		}
		client.MarkCommitRecords(records...)
	}
}
