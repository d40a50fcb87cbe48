// Either major version of @platformatic/kafka. See protocol.ts.

import cluster from 'node:cluster'
import { once } from 'node:events'
import type * as Platformatic from '@platformatic/kafka'
import { inheritedLogin } from '../../../../support/logins.ts'
import { consumeForever } from '../recipes/platformatic-consumer.ts'
import { sendToOnePartition } from '../recipes/platformatic-producer.ts'
import { loadClient, type Message, produce, programArguments, transact } from './protocol.ts'

const { Consumer, Producer, clientSoftwareVersion } = (await loadClient(
  '@platformatic/kafka',
)) as typeof Platformatic
const { mode, brokers, topic, name } = programArguments()
const common = { ...inheritedLogin().platformatic, clientId: name, bootstrapBrokers: brokers }

function request(messages: readonly Message[]) {
  return {
    messages: messages.map(({ partition, value }) => ({
      topic,
      partition,
      value: Buffer.from(value),
    })),
  }
}

function print({ partition, value, offset }: Platformatic.Message): void {
  console.log(`record ${partition} ${String(value)} ${offset}`)
}

if (mode === 'group' || mode === 'consumer-protocol') {
  const consumer = new Consumer({
    ...common,
    groupId: name,
    ...(mode === 'consumer-protocol' && { groupProtocol: 'consumer' }),
  })
  consumer.on('consumer:group:join', () => console.log('joined'))
  const stream = await consumer.consume({
    topics: [topic],
    mode: 'committed',
    fallbackMode: 'earliest',
  })
  for await (const message of stream) print(message)
} else if (mode === 'transactional') {
  const producer = new Producer({ ...common, idempotent: true, transactionalId: name })
  await transact(async () => {
    const transaction = await producer.beginTransaction()
    return {
      send: (messages) => transaction.send(request(messages)),
      commit: () => transaction.commit(),
      abort: () => transaction.abort(),
    }
  })
} else if (mode === 'safe-transactions' && cluster.isPrimary) {
  // The supervisor that the recipe asks for. A worker's exit fails its transaction.
  let settle: (failure: string) => void = () => {}
  const started = () =>
    once(cluster.fork(), 'message').then(() => Object.values(cluster.workers ?? {})[0])
  let worker = started()
  cluster.on('message', (_worker, { failure }) => failure !== undefined && settle(failure))
  cluster.on('exit', () => {
    worker = started()
    settle('the worker has exited')
  })
  await produce(async (messages) => {
    const current = await worker
    const failure = await new Promise<string>((resolve) => {
      settle = resolve
      current?.send(messages, () => {})
    })
    if (failure !== '') throw new Error(failure)
  })
} else if (mode === 'safe-transactions') {
  const options = {
    ...common,
    idempotent: true,
    transactionalId: name,
    retries: 2,
    timeout: 30_000,
  }
  let producer = new Producer(options)
  const run = async (messages: readonly Message[]): Promise<string> => {
    try {
      const transaction = await producer.beginTransaction()
      for (const message of messages) await transaction.send(request([message]))
      await transaction.commit()
      return ''
    } catch (error) {
      console.error(error)
      await producer.close().catch(console.error)
      producer = new Producer(options)
      return String(error)
    }
  }
  process.on(
    'message',
    (messages: Message[]) => void run(messages).then((failure) => process.send?.({ failure })),
  )
  process.send?.({})
} else if (mode === 'safe-consumer' && cluster.isPrimary) {
  // The supervisor that the recipe asks for.
  cluster.on('exit', () => cluster.fork()).fork()
} else if (mode === 'safe-consumer') {
  await consumeForever(
    () => new Consumer({ ...common, groupId: name, sessionTimeout: 10_000 }),
    [topic],
    print,
  )
} else if (mode === 'safe-producer' && !clientSoftwareVersion.startsWith('1.')) {
  const producer = new Producer({ ...common, idempotent: true })
  await produce(async (messages) => {
    for (const message of messages) await producer.send(request([message]))
  })
} else if (mode === 'safe-producer') {
  const producer = new Producer({ ...common, idempotent: true, retries: 2 })
  await produce(async (messages) => {
    for (const message of messages) await sendToOnePartition(producer, request([message]))
  })
} else {
  const producer = new Producer({ ...common, idempotent: mode === 'idempotent' })
  await produce((messages) => producer.send(request(messages)))
}
