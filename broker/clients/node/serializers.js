// @kafkajs/confluent-schema-registry with kafkajs. Arguments: bootstrap address, topic prefix, registry URL.
const assert = require('node:assert');
const { Kafka, Partitioners, logLevel } = require('kafkajs');
const { SchemaRegistry, SchemaType } = require('@kafkajs/confluent-schema-registry');

/** @typedef {Exclude<import('@kafkajs/confluent-schema-registry').SchemaType, typeof SchemaType.UNKNOWN>} Format */

const [address, prefix, host] = process.argv.slice(2);
const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING });
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
const registry = () => new SchemaRegistry({ host }); // without another client's cache

/** @type {(name: string, body: (name: string) => Promise<void>) => Promise<void>} */
async function cell(name, body) {
  try {
    await body(name);
    console.log([name, 'pass', ''].join('\t'));
  } catch (e) {
    console.log([name, 'fail', String(e.message).replace(/\s+/g, ' ')].join('\t'));
  }
}

/** @type {(topic: string) => Promise<Buffer>} */
async function first(topic) {
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 50 });
  await consumer.subscribe({ topic, fromBeginning: true });
  const value = await new Promise((resolve, reject) => consumer.run({ eachMessage: async ({ message }) => resolve(message.value) }).catch(reject));
  await consumer.disconnect();
  return value;
}

// roundTrip registers two schemas, of which the second references the first by a name.
/** @type {(type: Format, name: string, item: string, order: string) => (format: string) => Promise<void>} */
const roundTrip = (type, name, item, order) => async (format) => {
  const topic = prefix + format, subject = topic + '-item', value = { item: { sku: 'a' } };
  await registry().register({ type, schema: item }, { subject });
  const { id } = await registry().register({ type, schema: order, references: [{ name, subject, version: 1 }] }, { subject: topic + '-value' });
  assert.strictEqual(await registry().getLatestSchemaId(topic + '-value'), id);
  await producer.send({ topic, messages: [{ value: await registry().encode(id, value) }] });
  assert.strictEqual(JSON.stringify(await registry().decode(await first(topic))), JSON.stringify(value));
};

/** @type {(name: string, field: string, type: string) => string} */
const avroRecord = (name, field, type) => JSON.stringify({ type: 'record', namespace: 'shop', name, fields: [{ name: field, type }] });

async function main() {
  console.log('version\t' + require('@kafkajs/confluent-schema-registry/package.json').version);
  await producer.connect();
  await cell('avro', roundTrip(SchemaType.AVRO, 'shop.Item', avroRecord('Item', 'sku', 'string'), avroRecord('Order', 'item', 'shop.Item')));
  await cell('protobuf', roundTrip(SchemaType.PROTOBUF, 'item.proto', 'syntax = "proto3"; package shop; message Item { string sku = 1; }',
    'syntax = "proto3"; package shop; import "item.proto"; message Order { Item item = 1; }'));
  await cell('json', roundTrip(SchemaType.JSON, 'https://shop.example/item',
    JSON.stringify({ $id: 'https://shop.example/item', type: 'object', properties: { sku: { type: 'string' } } }),
    JSON.stringify({ $id: 'https://shop.example/order', type: 'object', properties: { item: { $ref: 'https://shop.example/item' } } })));
  console.log('header-id\tn.a.\tthe serializer puts the ID only in the payload');
  await cell('incompatible', async (name) => {
    /** @type {(type: string) => Promise<unknown>} */
    const register = (type) => registry().register({ type: SchemaType.AVRO, schema: avroRecord('R', 'n', type) }, { subject: prefix + name + '-value' });
    await register('long');
    await assert.rejects(register('int'), (/** @type {Error & { status: number }} */ e) =>
      e.status === 409 && e.message.includes('version 1'));
  });
  await producer.disconnect();
}

main().catch((e) => { console.error(e); process.exit(1); });
