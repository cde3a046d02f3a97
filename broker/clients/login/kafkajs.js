// kafkajs.js CONFIG TOPIC MILLISECONDS: connects with kafkajs' configuration and produces for that long, at least one record.
const fs = require('fs')

const [path, topic, ms] = process.argv.slice(2)
/** @type {import('kafkajs').Kafka} */
const kafka = new Function('require', fs.readFileSync(path, 'utf-8') + '\nreturn kafka')(require)
kafka.logger().setLogLevel(0)

async function main () {
  let end
  const producer = kafka.producer()
  await producer.connect()
  let n = 0
  do {
    await producer.send({ topic, messages: [{ value: 'node' }] })
    if (n++ === 0) end = Date.now() + Number(ms)
  } while (Date.now() < end)
  await producer.disconnect()
  console.log('in', n)
}

main().catch(e => console.log('out', `${e.name}: ${e.message}`)).finally(() => process.exit())
