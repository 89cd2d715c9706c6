// Runs franz-go's kfake as a cluster that lacks some of Kafka's features, and prints its addresses.
package main

import (
	"flag"
	"fmt"
	"log"
	"net"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func main() {
	brokers := flag.Int("brokers", 1, "the number of brokers")
	release := flag.String("release", "", "offers only the API versions of this release of Kafka")
	without := flag.String("without", "", "the keys of APIs that the cluster lacks, with commas")
	refusesSettings := flag.Bool("refuse-settings", false, "refuses a new topic that has a setting")
	dropsWrites := flag.Bool("drop-writes", false, "acknowledges one write in fifty without storing it")
	host := flag.String("host", "", "listens on port 9092 of this host, and not on a free port of the loopback interface")
	folder := flag.String("folder", "", "keeps the data in this folder, and syncs each write")
	flag.Parse()

	versions := kversion.Stable()
	if *release != "" {
		versions = kversion.FromString(*release)
	}
	for text := range strings.FieldsFuncSeq(*without, func(letter rune) bool { return letter == ',' }) {
		key, err := strconv.Atoi(text)
		if err != nil {
			log.Fatal(err)
		}
		versions.SetMaxKeyVersion(int16(key), -1)
	}
	options := []kfake.Opt{
		kfake.NumBrokers(*brokers), kfake.MaxVersions(versions), kfake.AllowAutoTopicCreation(), kfake.DefaultNumPartitions(2),
	}
	if *host != "" {
		listen := func(network, _ string) (net.Listener, error) { return net.Listen(network, *host+":9092") }
		options = append(options, kfake.ListenFn(listen))
	}
	if *folder != "" {
		options = append(options, kfake.DataDir(*folder), kfake.SyncWrites())
	}
	cluster, err := kfake.NewCluster(options...)
	if err != nil {
		log.Fatal(err)
	}
	if *refusesSettings {
		refuseSettings(cluster)
	}
	if *dropsWrites {
		dropWrites(cluster)
	}
	fmt.Println(strings.Join(cluster.ListenAddrs(), ","))
	select {}
}

func refuseSettings(cluster *kfake.Cluster) {
	cluster.ControlKey(kmsg.CreateTopics.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		topic := request.(*kmsg.CreateTopicsRequest).Topics[0]
		response := request.ResponseKind().(*kmsg.CreateTopicsResponse)
		response.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: topic.Topic, ErrorCode: kerr.InvalidConfig.Code}}
		return response, nil, len(topic.Configs) > 0
	})
}

func dropWrites(cluster *kfake.Cluster) {
	writes := 0
	cluster.ControlKey(kmsg.Produce.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		writes++
		response := request.ResponseKind().(*kmsg.ProduceResponse)
		for _, topic := range request.(*kmsg.ProduceRequest).Topics {
			answer := kmsg.ProduceResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID}
			for _, partition := range topic.Partitions {
				answer.Partitions = append(answer.Partitions, kmsg.ProduceResponseTopicPartition{Partition: partition.Partition})
			}
			response.Topics = append(response.Topics, answer)
		}
		return response, nil, writes%50 == 0
	})
}
