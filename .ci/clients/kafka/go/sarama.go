package main

import (
	"context"

	"github.com/IBM/sarama"
)

type saramaDriver struct{}

func (saramaDriver) create(topic string, partitions int32) {
	admin := must(sarama.NewClusterAdmin(addresses, sarama.NewConfig()))
	defer admin.Close()
	check(admin.CreateTopic(topic, &sarama.TopicDetail{NumPartitions: partitions, ReplicationFactor: -1}, false))
}

func (saramaDriver) produce(topic string, first, count int, codec, mode string) {
	config := sarama.NewConfig()
	check(config.Producer.Compression.UnmarshalText([]byte(codec)))
	// The client demands these of a synchronous and of a transactional producer.
	config.Producer.Return.Successes = true
	if mode != "plain" {
		config.Producer.Transaction.ID = topic
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
	}
	producer := must(sarama.NewSyncProducer(addresses, config))
	defer producer.Close()
	var messages []*sarama.ProducerMessage
	for place := range count {
		key, value := numbered(first + place)
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(key), Value: sarama.StringEncoder(value)})
	}
	if mode != "plain" {
		check(producer.BeginTxn())
	}
	check(producer.SendMessages(messages))
	switch mode {
	case "commit":
		check(producer.CommitTxn())
	case "abort":
		check(producer.AbortTxn())
	}
}

type handler struct{ topic string }

func (own handler) Setup(session sarama.ConsumerGroupSession) error {
	showOwned(session.Claims()[own.topic])
	return nil
}

func (handler) Cleanup(sarama.ConsumerGroupSession) error {
	showOwned(nil)
	return nil
}

func (handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for one := range claim.Messages() {
		session.MarkMessage(one, "")
		show(one.Partition, one.Offset, one.Key, one.Value)
	}
	return nil
}

func (saramaDriver) consume(member context.Context, topic, group, protocol string) {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	if protocol == "committed" {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	consumer := must(sarama.NewConsumerGroup(addresses, group, config))
	defer consumer.Close()
	for member.Err() == nil {
		check(consumer.Consume(member, []string{topic}, handler{topic}))
	}
}

func (saramaDriver) seek(topic string, partition int32, time int64) {
	client := must(sarama.NewClient(addresses, sarama.NewConfig()))
	defer client.Close()
	offset := must(client.GetOffset(topic, partition, time))
	reader := must(must(sarama.NewConsumerFromClient(client)).ConsumePartition(topic, partition, offset))
	defer reader.Close()
	one := <-reader.Messages()
	show(one.Partition, one.Offset, one.Key, one.Value)
}
