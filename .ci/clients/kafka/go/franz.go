package main

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type franz struct{}

func connect(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(addresses...))...))
}

func showRecord(one *kgo.Record) {
	show(one.Partition, one.Offset, one.Key, one.Value)
}

func (franz) create(topic string, partitions int32) {
	client := connect()
	defer client.Close()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: partitions, ReplicationFactor: -1}}
	check(kerr.ErrorForCode(must(request.RequestWith(always, client)).Topics[0].ErrorCode))
}

func (franz) produce(topic string, first, count int, codec, mode string) {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	options := []kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codecs[codec])}
	if mode != "plain" {
		options = append(options, kgo.TransactionalID(topic))
	}
	client := connect(options...)
	defer client.Close()
	var records []*kgo.Record
	for place := range count {
		records = append(records, kgo.KeyStringRecord(numbered(first+place)))
	}
	if mode != "plain" {
		check(client.BeginTransaction())
	}
	check(client.ProduceSync(always, records...).FirstErr())
	if mode != "plain" {
		check(client.EndTransaction(always, mode == "commit"))
	}
}

func (franz) consume(member context.Context, topic, group, protocol string) {
	var owned []int32
	assigned := func(_ context.Context, _ *kgo.Client, added map[string][]int32) {
		owned = append(owned, added[topic]...)
		showOwned(owned)
	}
	lost := func(_ context.Context, _ *kgo.Client, gone map[string][]int32) {
		owned = slices.DeleteFunc(owned, func(one int32) bool { return slices.Contains(gone[topic], one) })
		showOwned(owned)
	}
	// It replaces the default, which commits.
	revoked := func(during context.Context, client *kgo.Client, gone map[string][]int32) {
		check(client.CommitUncommittedOffsets(always))
		lost(during, client, gone)
	}
	options := []kgo.Opt{
		kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group),
		kgo.OnPartitionsAssigned(assigned), kgo.OnPartitionsRevoked(revoked), kgo.OnPartitionsLost(lost),
	}
	switch protocol {
	case "consumer":
		options = append(options, kgo.ServerSideBalancer())
	case "committed":
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	client := connect(options...)
	defer client.Close()
	for fetches := client.PollFetches(member); member.Err() == nil; fetches = client.PollFetches(member) {
		check(fetches.Err())
		fetches.EachRecord(showRecord)
	}
}

func (franz) seek(topic string, partition int32, time int64) {
	client := connect(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AfterMilli(time)}}))
	defer client.Close()
	fetches := client.PollFetches(always)
	check(fetches.Err())
	showRecord(fetches.Records()[0])
}
