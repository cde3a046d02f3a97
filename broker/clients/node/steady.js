// Writes and reads with default settings until its input ends: steady.js ADDRESSES TOPIC, with NODE_PATH naming the node_modules. Prints "on" for each
// second in which it did both, and at the end "pass", or "fail" and what a user would have seen.
const { Kafka, logLevel } = require('kafkajs')

const [addresses, topic] = process.argv.slice(2)
const kafka = new Kafka({ logLevel: logLevel.NOTHING, brokers: addresses.split(',') })
/** @type {Set<string>} */
const acked = new Set()
/** @type {Set<string>} */
const read = new Set()
/** @type {string[]} */
const errors = []
/** @type {(ms: number) => Promise<void>} */
const sleep = ms => new Promise(resolve => setTimeout(resolve, ms))
let over = false
process.stdin.on('end', () => { over = true }).resume()

async function consume () {
  const consumer = kafka.consumer({ groupId: topic })
  // A consumer restarts itself after ten seconds of errors, which two consecutive broker stops can cause.
  consumer.on(consumer.events.CRASH, e => { if (!e.payload.restart) errors.push(`consumer: ${e.payload.error}`) })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => { read.add(message.value.toString()) } })
}

async function main () {
  consume().catch(e => errors.push(`consumer: ${e}`))
  const producer = kafka.producer()
  await producer.connect()
  let acks = 0
  let reads = 0
  let said = Date.now()
  for (let i = 0; !over; i++) {
    const value = String(i)
    // One send at a time: while it reconnects, kafkajs fails concurrent sends ("Broker not connected").
    await producer.send({ topic, messages: [{ value }] }).then(() => acked.add(value), e => errors.push(`send: ${e}`))
    await sleep(20)
    if (Date.now() - said > 1000 && acked.size > acks && read.size > reads) {
      console.log('on')
      said = Date.now()
      acks = acked.size
      reads = read.size
    }
  }
  const missing = () => [...acked].filter(v => !read.has(v)).length
  for (const until = Date.now() + 60000; missing() > 0 && Date.now() < until;) await sleep(50)
  if (missing() > 0) errors.push(`${missing()} of ${acked.size} records were not read`)
}

main().catch(e => errors.push(String(e))).then(() => {
  console.log(errors.length ? `fail\t${errors.length} errors, first ${errors[0]}` : 'pass')
  process.exit(0)
})
