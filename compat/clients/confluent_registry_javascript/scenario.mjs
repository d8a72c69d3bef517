// The schema registry with @confluentinc/schemaregistry: node scenario.mjs WRITING_URL READING_URL
//
// Values are serialized with the first broker's registry, and deserialized with the second's.
import { create, createFileRegistry } from '@bufbuild/protobuf'
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt'
import confluent from '@confluentinc/schemaregistry'
import { finish, newName, same, step } from '../steps.mjs'

const { SchemaRegistryClient, SerdeType, Compatibility } = confluent
const [writer, reader] = process.argv.slice(2).map(url => new SchemaRegistryClient({ baseURLs: [url] }))
const ORDER = { id: 7, item: 'tea' }

function record (...fields) {
  const described = fields.map(name => ({ name, type: 'int' }))
  return { schemaType: 'AVRO', schema: JSON.stringify({ type: 'record', name: 'Order', fields: described }) }
}

async function statusOf (call) {
  return await call.then(() => 200, error => error.status)
}

for (const format of ['Avro', 'Json']) {
  await step(`${format} value with an automatically registered schema`, async () => {
    const topic = newName(format)
    const serializer = new confluent[`${format}Serializer`](writer, SerdeType.VALUE, { autoRegisterSchemas: true })
    const deserializer = new confluent[`${format}Deserializer`](reader, SerdeType.VALUE, {})
    same(await deserializer.deserialize(topic, await serializer.serialize(topic, ORDER)), ORDER, 'the value')
  })
}

await step('Protobuf value with an automatically registered schema', async () => {
  const field = [{ name: 'id', number: 1, type: 5, label: 1 }, { name: 'item', number: 2, type: 9, label: 1 }]
  const file = { name: 'order.proto', package: 'shop', syntax: 'proto3', messageType: [{ name: 'Order', field }] }
  const type = createFileRegistry(create(FileDescriptorSetSchema, { file: [file] })).getMessage('shop.Order')
  const topic = newName('protobuf')
  const serializer = new confluent.ProtobufSerializer(writer, SerdeType.VALUE, { autoRegisterSchemas: true })
  serializer.registry.add(type)
  const deserializer = new confluent.ProtobufDeserializer(reader, SerdeType.VALUE, {})
  const { id, item } = await deserializer.deserialize(topic, await serializer.serialize(topic, create(type, ORDER)))
  same({ id, item }, ORDER, 'the value')
})

await step('latest version with a reference, and the GUID in a header', async () => {
  const [topic, base] = [newName('references'), newName('base')]
  await writer.register(base, record('id'))
  await writer.register(`${topic}-value`, {
    schema: JSON.stringify({ type: 'record', name: 'Parcel', fields: [{ name: 'order', type: 'Order' }] }),
    references: [{ name: 'Order', subject: base, version: 1 }]
  })
  const options = { useLatestVersion: true, schemaIdSerializer: confluent.HeaderSchemaIdSerializer }
  const [value, headers] = [{ order: { id: 1 } }, {}]
  const bytes = await new confluent.AvroSerializer(writer, SerdeType.VALUE, options).serialize(topic, value, headers)
  same(Object.keys(headers), ['__value_schema_id'], 'the headers')
  const deserializer = new confluent.AvroDeserializer(reader, SerdeType.VALUE, {})
  same(await deserializer.deserialize(topic, bytes, headers), value, 'the value')
})

await step('compatibility levels', async () => {
  const subject = newName('levels')
  await writer.register(subject, record('a'))
  same(await statusOf(writer.register(subject, record('a', 'b'))), 409, 'the status')
  await writer.updateCompatibility(subject, Compatibility.FORWARD)
  await writer.register(subject, record('a', 'b'))
  same(await reader.getAllVersions(subject), [1, 2], 'the versions')
})

await step('soft and permanent deletion', async () => {
  const subject = newName('deleted')
  await writer.register(subject, record('a'))
  same(await writer.deleteSubject(subject), [1], 'the soft deletion')
  same((await reader.getAllSubjects()).includes(subject), false, 'the listing')
  same(await writer.deleteSubject(subject, true), [1], 'the permanent deletion')
})

finish()
