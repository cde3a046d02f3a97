// Sends a record and reads it back: hello.js JSON TOPIC, with NODE_PATH naming the node_modules. JSON has the settings of kafkajs.
const { Kafka, logLevel } = require('kafkajs')

const [settings, topic] = process.argv.slice(2)
const timeout = Number(process.env.TIMEOUT_MS || 60000)
const kafka = new Kafka({ logLevel: logLevel.NOTHING, connectionTimeout: timeout, requestTimeout: timeout, retry: { retries: 2, initialRetryTime: 100 }, ...JSON.parse(settings) })

async function hello () {
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic, messages: [{ value: 'hello' }] })
  await producer.disconnect()
  const consumer = kafka.consumer({ groupId: 'hello-' + topic })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await /** @type {Promise<void>} */ (new Promise((resolve, reject) => {
    setTimeout(() => reject(new Error('nothing came back')), 60000)
    consumer.run({ eachMessage: async ({ message }) => { if (message.value.toString() === 'hello') resolve() } }).catch(reject)
  }))
}

hello().then(() => { console.log('pass'); process.exit(0) }, e => { console.log(`fail\t${e.name}: ${e.message}`); process.exit(1) })
