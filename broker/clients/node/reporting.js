// Runs producers and consumers on command, and prints what they report: reporting.js kafkajs|platformatic ADDRESSES.
// reporting_test.go has the protocol.
const { setTimeout: sleep } = require('timers/promises')

const brokers = process.argv[3].split(',')

/**
 * @typedef {{ topic: string, partition: number, value: string }} Message
 * @typedef {{ send: (request: { topic: string, messages: Message[] }) => Promise<unknown> }} Sender
 * @typedef {Sender & { commit: () => Promise<void>, abort: () => Promise<void> }} Transaction
 * @typedef {Sender & { begin: () => Promise<Transaction> }} Producer
 * @typedef {{ idempotent: boolean, transactionalId?: string }} Mode
 * @typedef {object} Library
 * @property {boolean} pipelines whether an application may send again before the last send has ended
 * @property {(name: string, mode: Mode) => Promise<Producer>} openProducer
 * @property {(name: string, topics: string[]) => Promise<void>} consume
 */

/** @type {Map<string, Producer>} */
const producers = new Map()
/** @type {Map<string, () => Promise<void>>} */
const closers = new Map()

/** @type {(name: string, e: any) => void} */
function reportError (name, e) {
  const cause = e.errors?.at(-1) ?? e.cause
  if (cause) reportError(name, cause)
  else console.log(`error ${name} ${e.apiId ?? e.type ?? e.code ?? e.name} ${e.message}`)
}

/** @returns {Library} */
function kafkajs () {
  const { Kafka, logLevel } = require('kafkajs')
  /** @type {(clientId: string) => import('kafkajs').Kafka} */
  const client = clientId => new Kafka({
    logLevel: logLevel.NOTHING, brokers, clientId, connectionTimeout: 30000, retry: { retries: 1000, maxRetryTime: 1000 }
  })
  return {
    pipelines: false,
    async openProducer (name, mode) {
      const producer = client(name).producer(mode)
      closers.set(name, () => producer.disconnect())
      await producer.connect()
      return { send: producer.send, begin: producer.transaction }
    },
    async consume (name, topics) {
      const consumer = client(name).consumer({ groupId: name, maxWaitTimeInMs: 500 })
      closers.set(name, () => consumer.disconnect())
      consumer.on(consumer.events.CRASH, e => reportError(name, e.payload.error))
      await consumer.connect()
      await consumer.subscribe({ topics, fromBeginning: true })
      await consumer.run({ eachMessage: async m => console.log(`record ${name} ${m.topic} ${m.partition} ${m.message.value}`) })
    }
  }
}

/** @returns {Library} */
function platformatic () {
  const { Consumer, Producer, stringDeserializers, stringSerializers } = require('@platformatic/kafka')
  const options = { bootstrapBrokers: brokers, connectTimeout: 30000, timeout: 60000, requestTimeout: 120000 }
  return {
    pipelines: true,
    async openProducer (name, mode) {
      const producer = new Producer({ ...options, ...mode, clientId: name, acks: -1, serializers: stringSerializers })
      closers.set(name, () => producer.close())
      return { send: request => producer.send(request), begin: () => producer.beginTransaction() }
    },
    async consume (name, topics) {
      const consumer = new Consumer({ ...options, clientId: name, groupId: name, maxWaitTime: 500, deserializers: stringDeserializers })
      closers.set(name, () => consumer.close(true))
      // An error ends the stream, so the application opens another.
      while (closers.has(name)) {
        try {
          for await (const m of await consumer.consume({ topics, mode: 'committed', fallbackMode: 'earliest' })) {
            console.log(`record ${name} ${m.topic} ${m.partition} ${m.value ?? null}`)
          }
        } catch (e) {
          reportError(name, e)
          await sleep(1000)
        }
      }
    }
  }
}

const library = process.argv[2] === 'kafkajs' ? kafkajs() : platformatic()

/** @type {(name: string, topic: string, partitions: number, first: number, count: number) => Promise<void>} */
async function send (name, topic, partitions, first, count) {
  const transactionalId = name.endsWith('-txn') ? name : undefined
  if (!producers.has(name)) {
    producers.set(name, await library.openProducer(name, { idempotent: !name.endsWith('-plain'), transactionalId }))
  }
  const producer = producers.get(name)
  const numbers = Array.from({ length: count }, (_, i) => first + i)
  // A request that is awaited has all partitions, because KafkaJS mishandles one that fails in part.
  const size = library.pipelines && !transactionalId ? 1 : partitions
  const requests = Array.from({ length: Math.ceil(count / size) }, (_, i) => numbers.slice(i * size, (i + 1) * size))
  /** @type {(sender: Sender, some: number[]) => Promise<unknown>} */
  const sendWith = (sender, some) => sender.send({ topic, messages: some.map(n => ({ topic, partition: n % partitions, value: `${name} ${n}` })) })
  /** @type {(some: number[]) => void} */
  const ack = some => console.log(`ack ${name} ${some.join(' ')}`)

  if (transactionalId) {
    const transaction = await producer.begin()
    try {
      for (const some of requests) await sendWith(transaction, some)
      await transaction.commit()
      ack(numbers)
    } catch (e) {
      reportError(name, e)
      await transaction.abort()
    }
    return
  }
  const pending = []
  for (const some of requests) {
    pending.push(sendWith(producer, some).then(() => ack(some), e => reportError(name, e)))
    await (library.pipelines ? sleep(20) : pending.at(-1))
  }
  await Promise.all(pending)
}

/** @type {(command: string, name: string, args: string[]) => Promise<void>} */
async function run (command, name, [topic, partitions, first, count]) {
  if (command === 'send') return send(name, topic, Number(partitions), Number(first), Number(count))
  if (command === 'consume') return library.consume(name, topic.split(','))
  const close = closers.get(name)
  closers.delete(name)
  producers.delete(name)
  await close?.()
}

require('readline').createInterface({ input: process.stdin }).on('line', line => {
  const [command, name, ...args] = line.split(' ')
  run(command, name, args).catch(e => reportError(name, e)).then(() => console.log(`done ${name}`))
}).on('close', () => process.exit(0))
