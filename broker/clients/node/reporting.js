// Runs idempotent KafkaJS producers on command, and prints their delivery reports: reporting.js ADDRESSES. reporting_test.go has the
// protocol. The producers stay open.
const { Kafka, logLevel } = require('kafkajs')

const kafka = new Kafka({ logLevel: logLevel.NOTHING, brokers: process.argv[2].split(',') })
/** @type {Map<string, import('kafkajs').Producer>} */
const producers = new Map()

/** @type {(name: string, topic: string, partitions: number, first: number, count: number) => Promise<void>} */
async function send (name, topic, partitions, first, count) {
  const transactionalId = name.endsWith('-txn') ? name : undefined
  let producer = producers.get(name)
  if (!producer) {
    producer = kafka.producer({ idempotent: true, transactionalId })
    producers.set(name, producer)
    await producer.connect()
  }
  const transaction = transactionalId ? await producer.transaction() : undefined
  const numbers = Array.from({ length: count }, (_, i) => first + i)
  // Each request has several partitions, because KafkaJS mishandles one that fails in part.
  for (let i = 0; i < count; i += partitions) {
    const messages = numbers.slice(i, i + partitions).map(n => ({ partition: n % partitions, value: `${name} ${n}` }))
    await (transaction ?? producer).send({ topic, messages })
  }
  await transaction?.commit()
  console.log(`ack ${name} ${numbers.join(' ')}`)
}

require('readline').createInterface({ input: process.stdin }).on('line', line => {
  const [name, topic, partitions, first, count] = line.split(' ')
  send(name, topic, Number(partitions), Number(first), Number(count))
    .catch(e => console.log(`error ${name} ${e}`))
    .then(() => console.log(`done ${name}`))
}).on('close', () => process.exit(0))
