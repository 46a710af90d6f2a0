// The driver of KafkaJS; see ../kafka_drivers.py.
const { Kafka, CompressionTypes } = require("kafkajs");
const readline = require("readline");

// Lines for a full pipe would wait in memory, and be lost with a member that is killed after it has committed their records.
process.stdout._handle.setBlocking(true);

const kafka = new Kafka({ brokers: process.argv[3].split(",") });
const show = ({ partition, message }) => console.log(`record ${partition} ${message.offset} ${message.key} ${message.value}`);
let member;

async function connected(client, work) {
  await client.connect();
  const result = await work(client);
  await client.disconnect();
  return result;
}

async function subscribed(topic, groupId, fromBeginning) {
  const consumer = kafka.consumer({ groupId });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning });
  return consumer;
}

const commands = {
  create: (topic, numPartitions) => connected(kafka.admin(), (admin) => admin.createTopics({ topics: [{ topic, numPartitions }] })),

  produce: (topic, first, count, codec, mode) =>
    connected(kafka.producer(mode === "plain" ? {} : { transactionalId: topic, idempotent: true }), async (producer) => {
      const messages = Array.from({ length: count }, (_, at) => ({ key: `${first + at}`, value: `${first + at}-${"x".repeat(60)}` }));
      const sender = mode === "plain" ? producer : await producer.transaction();
      await sender.send({ topic, messages, compression: { none: CompressionTypes.None, gzip: CompressionTypes.GZIP }[codec] });
      if (mode !== "plain") await sender[mode]();
    }),

  async join(topic, group) {
    member = await subscribed(topic, group, true);
    member.on(member.events.GROUP_JOIN, ({ payload }) => console.log(["owns", ...(payload.memberAssignment[topic] ?? [])].join(" ")));
    await member.run({ eachMessage: async (one) => show(one) });
  },

  leave: () => member.disconnect(),

  async seek(topic, partition, time) {
    const offsets = await connected(kafka.admin(), (admin) => admin.fetchTopicOffsetsByTimestamp(topic, time));
    const consumer = await subscribed(topic, `${topic}-seeking`, false);
    show(await new Promise((found) => {
      consumer.run({ eachMessage: async (one) => found(one) });
      consumer.seek({ topic, ...offsets.find((one) => one.partition === partition) });
    }));
    // It may wait five seconds for its last fetch.
    consumer.disconnect();
  },
};

(async () => {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...words] = line.split(" ");
    await commands[command](...words.map((word) => (/^\d+$/.test(word) ? Number(word) : word)));
    console.log("done");
  }
  process.exit();
})();
