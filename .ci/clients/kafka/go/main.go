// The driver of franz-go and sarama; see ../../kafka_drivers.py.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
)

type driver interface {
	create(topic string, partitions int32)
	produce(topic string, first, count int, codec, mode string)
	consume(member context.Context, topic, group, protocol string)
	seek(topic string, partition int32, time int64)
}

var (
	addresses = strings.Split(os.Args[2], ",")
	always    = context.Background()
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func numbered(key int) (string, string) {
	return strconv.Itoa(key), strconv.Itoa(key) + "-" + strings.Repeat("x", 60)
}

func show(partition int32, offset int64, key, value []byte) {
	fmt.Printf("record %d %d %s %s\n", partition, offset, key, value)
}

func showOwned(partitions []int32) {
	fmt.Println("owns", strings.Trim(fmt.Sprint(partitions), "[]"))
}

func main() {
	client := map[string]driver{"franz-go": franz{}, "sarama": saramaDriver{}}[os.Args[1]]
	var leave func()
	left := make(chan bool)
	for input := bufio.NewScanner(os.Stdin); input.Scan(); fmt.Println("done") {
		words := strings.Fields(input.Text())
		number := func(place int) int { return must(strconv.Atoi(words[place])) }
		switch words[0] {
		case "create":
			client.create(words[1], int32(number(2)))
		case "produce":
			client.produce(words[1], number(2), number(3), words[4], words[5])
		case "seek":
			client.seek(words[1], int32(number(2)), int64(number(3)))
		case "join":
			member, cancel := context.WithCancel(always)
			leave = cancel
			go func() {
				client.consume(member, words[1], words[2], words[3])
				left <- true
			}()
		case "leave":
			leave()
			<-left
		}
	}
}
